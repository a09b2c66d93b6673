/// The settings for TLS and the audit log.
extension FlagTable {
    static let security: [Flag] = [
        Flag(
            "cert-file", .security, .text,
            .honoured(
                """
                PEM certificate for client connections, followed by any intermediate CAs. \
                https:// URLs then accept only TLS; http:// URLs accept TLS and plaintext.
                """)),
        Flag("key-file", .security, .text, .honoured("Private key of --cert-file.")),
        Flag(
            "trusted-ca-file", .security, .text,
            .honoured(
                """
                CA bundle for verifying client certificates (mTLS). TLS clients without a \
                certificate are rejected.
                """)),
        Flag(
            "client-cert-auth", .security, .toggle, usual: "false",
            .honoured("Require client certificates, as --trusted-ca-file does.")),
        Flag(
            "client-cert-allowed-cn", .security, .list,
            .honoured(
                """
                Common names; a client certificate must match one. etcd has it only as allowed-cn \
                in client-transport-security.
                """)),
        Flag(
            "client-cert-allowed-hostname", .security, .list,
            .honoured("Host names or addresses; a client certificate must match one.")),
        Flag(
            "client-crl-file", .security, .text,
            .honoured("Revocation list (CRL) for client certificates, in PEM or DER.")),
        Flag(
            "auto-tls", .security, .toggle, usual: "false",
            .honoured(
                """
                Serve clients with a self-signed certificate, which provides encryption but no \
                authentication.
                """)),
        Flag(
            "peer-cert-file", .security, .text,
            .honoured("Certificate for incoming and outgoing peer connections; see --cert-file.")),
        Flag("peer-key-file", .security, .text, .honoured("Private key of --peer-cert-file.")),
        Flag(
            "peer-trusted-ca-file", .security, .text,
            .honoured(
                """
                CA bundle for verifying peer certificates (mTLS). TLS peers without a certificate \
                are rejected.
                """)),
        Flag(
            "peer-client-cert-auth", .security, .toggle, usual: "false",
            .honoured("Require certificates from connecting peers, as --peer-trusted-ca-file does.")
        ),
        Flag(
            "peer-client-cert-file", .security, .text,
            .honoured(
                """
                Separate certificate for outgoing peer connections. (default: --peer-cert-file)
                """)),
        Flag(
            "peer-client-key-file", .security, .text,
            .honoured("Private key of --peer-client-cert-file.")),
        Flag(
            "peer-cert-allowed-cn", .security, .list,
            .honoured("Common names; a peer certificate must match one.")),
        Flag(
            "peer-cert-allowed-hostname", .security, .list,
            .honoured("Host names or addresses; a peer certificate must match one.")),
        Flag(
            "peer-skip-client-san-verification",
            older: ["experimental-peer-skip-client-san-verification"], .security, .toggle,
            usual: "false",
            .honoured("Allow a peer to connect from an address that its certificate does not list.")
        ),
        Flag(
            "peer-crl-file", .security, .text,
            .honoured("Revocation list (CRL) for peer certificates, in PEM or DER.")),
        Flag(
            "peer-auto-tls", .security, .toggle, usual: "false",
            .honoured(
                """
                Use self-signed certificates between peers, which provide encryption but no \
                authentication.
                """)),
        Flag(
            "tls-min-version", .security, .choice(["TLS1.2", "TLS1.3"]), usual: "TLS1.2",
            .honoured("Minimum TLS version for clients and peers.")),
        Flag(
            "tls-max-version", .security, .choice(["TLS1.2", "TLS1.3"]),
            .honoured("Maximum TLS version. (default: the latest supported)")),
        Flag(
            "cipher-suites", .security, .list,
            .honoured(
                """
                TLS 1.2 cipher suites by their Go names, such as \
                TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256. TLS 1.3 suites are fixed.
                """)),
        Flag(
            "self-signed-cert-validity", .security, .number, usual: "1",
            .honoured("Validity of --auto-tls and --peer-auto-tls certificates, in years.")),
        Flag(
            "audit-file", .security, .text,
            .honoured(
                """
                Path of the audit log, which is written while authentication is enabled; none \
                disables it. (default: audit.jsonl in --data-dir)
                """)),
        Flag(
            "audit-file-bytes", .security, .number, usual: "100000000",
            .honoured("Size in bytes at which the audit log is rotated.")),
        Flag(
            "audit-files", .security, .number, usual: "5",
            .honoured("Number of rotated audit logs to keep, as FILE.1, FILE.2 and so on.")),
    ]
}
