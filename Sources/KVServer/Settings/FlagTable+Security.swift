/// The settings for TLS and the audit log.
extension FlagTable {
    static let security: [Flag] = [
        Flag(
            "cert-file", .security, .text,
            .supported(
                """
                PEM certificate for client connections, followed by any intermediate CAs. \
                https:// URLs then accept only TLS; http:// URLs accept TLS and plaintext.
                """)),
        Flag("key-file", .security, .text, .supported("Private key of --cert-file.")),
        Flag(
            "trusted-ca-file", .security, .text,
            .supported(
                """
                CA bundle for verifying client certificates (mTLS). TLS clients without a \
                certificate are rejected.
                """)),
        Flag(
            "client-cert-auth", .security, .toggle, defaultValue: "false",
            .supported("Require client certificates. Needs --trusted-ca-file.")),
        Flag(
            "client-cert-allowed-cn", .security, .list,
            .supported(
                """
                Common names; a client certificate must match one. etcd has it only as allowed-cn \
                in client-transport-security.
                """)),
        Flag(
            "client-cert-allowed-hostname", .security, .list,
            .supported("Host names or addresses; a client certificate must match one.")),
        Flag(
            "client-crl-file", .security, .text,
            .supported("Revocation list (CRL) for client certificates, in PEM or DER.")),
        Flag(
            "auto-tls", .security, .toggle, defaultValue: "false",
            .supported(
                """
                Serve clients with a self-signed certificate, which provides encryption but no \
                authentication.
                """)),
        Flag(
            "peer-cert-file", .security, .text,
            .supported("Certificate for incoming and outgoing peer connections; see --cert-file.")),
        Flag("peer-key-file", .security, .text, .supported("Private key of --peer-cert-file.")),
        Flag(
            "peer-trusted-ca-file", .security, .text,
            .supported(
                """
                CA bundle for verifying peer certificates (mTLS). TLS peers without a certificate \
                are rejected.
                """)),
        Flag(
            "peer-client-cert-auth", .security, .toggle, defaultValue: "false",
            .supported(
                "Require certificates from connecting peers. Needs --peer-trusted-ca-file.")
        ),
        Flag(
            "peer-client-cert-file", .security, .text,
            .supported(
                """
                Separate certificate for outgoing peer connections. (default: --peer-cert-file)
                """)),
        Flag(
            "peer-client-key-file", .security, .text,
            .supported("Private key of --peer-client-cert-file.")),
        Flag(
            "peer-cert-allowed-cn", .security, .list,
            .supported("Common names; a peer certificate must match one.")),
        Flag(
            "peer-cert-allowed-hostname", .security, .list,
            .supported("Host names or addresses; a peer certificate must match one.")),
        Flag(
            "peer-skip-client-san-verification",
            older: ["experimental-peer-skip-client-san-verification"], .security, .toggle,
            defaultValue: "false",
            .supported(
                "Allow a peer to connect from an address that its certificate does not list.")
        ),
        Flag(
            "peer-crl-file", .security, .text,
            .supported("Revocation list (CRL) for peer certificates, in PEM or DER.")),
        Flag(
            "peer-auto-tls", .security, .toggle, defaultValue: "false",
            .supported(
                """
                Use self-signed certificates between peers, which provide encryption but no \
                authentication.
                """)),
        Flag(
            "tls-min-version", .security, .choice(["TLS1.2", "TLS1.3"]), defaultValue: "TLS1.2",
            .supported("Minimum TLS version for clients and peers.")),
        Flag(
            "tls-max-version", .security, .choice(["TLS1.2", "TLS1.3"]),
            .supported("Maximum TLS version. (default: the latest supported)")),
        Flag(
            "cipher-suites", .security, .list,
            .supported(
                """
                TLS 1.2 cipher suites by their Go names, such as \
                TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256. TLS 1.3 suites are fixed.
                """)),
        Flag(
            "self-signed-cert-validity", .security, .number, defaultValue: "1",
            .supported("Validity of --auto-tls and --peer-auto-tls certificates, in years.")),
        Flag(
            "audit-file", .security, .text,
            .supported(
                """
                Path of the audit log, which is written while authentication is enabled; none \
                disables it. (default: audit.jsonl in --data-dir)
                """)),
        Flag(
            "audit-file-bytes", .security, .number, defaultValue: "100000000",
            .supported("Size in bytes at which the audit log is rotated.")),
        Flag(
            "audit-files", .security, .number, defaultValue: "5",
            .supported("Number of rotated audit logs to keep, as FILE.1, FILE.2 and so on.")),
    ]
}
