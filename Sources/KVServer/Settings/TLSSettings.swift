import MartletSecureTransport
import MartletSettings

/// The TLS settings for client and peer connections, with etcd's semantics.
struct TLSSettings: Sendable {
    /// The options for client connections; nil if no certificate is configured.
    private(set) var clients: TLSOptions?
    /// Whether a client certificate's common name identifies the user of requests without a token.
    private(set) var certificatesNameUsers = false
    /// The options for inbound peer connections; nil if no certificate is configured.
    private(set) var members: TLSOptions?
    /// The options for outbound peer connections.
    private(set) var dialing: TLSOptions?
    /// Whether a peer's certificate must cover the address that it connects from.
    private(set) var checksMemberAddresses = true
    /// Warnings about settings that are valid but probably unintended.
    private(set) var warnings: [String] = []

    init() {}

    /// - Parameters:
    ///   - clientURLs: The listen URLs for clients and monitoring.
    ///   - peerURLs: The listen URLs for peers.
    init(
        _ settings: RawSettings, clientURLs: [Endpoint], peerURLs: [Endpoint]
    ) throws(StartupError) {
        clients = try options(
            settings,
            TLSFlags(
                certificate: "cert-file", key: "key-file", caFile: "trusted-ca-file",
                requireCertificate: "client-cert-auth", revocations: "client-crl-file",
                automatic: "auto-tls", commonNames: "client-cert-allowed-cn",
                hosts: "client-cert-allowed-hostname"),
            endpoints: clientURLs)
        // Prefer HTTP/2, because a client that offers both protocols may need it for gRPC.
        clients?.protocols = ["h2", "http/1.1"]
        certificatesNameUsers = clients != nil && settings.bool("client-cert-auth")
        if clients == nil, let url = clientURLs.first(where: \.isSecure) {
            throw Self.withoutCertificate(url, "--cert-file and --key-file, or --auto-tls")
        }
        try readMembers(settings, peerURLs)
        for (options, prefix) in [(clients, ""), (members, "peer-")] {
            guard let options, options.verifiesPeer, options.caFile == nil else { continue }
            throw .settings(
                """
                \(settings.source(prefix + "client-cert-auth")) without a CA file would accept \
                certificates from every CA that this machine trusts
                """, remedy: "set --\(prefix)trusted-ca-file to the CA that issues them")
        }
    }

    private mutating func readMembers(
        _ settings: RawSettings, _ urls: [Endpoint]
    ) throws(StartupError) {
        members = try options(
            settings,
            TLSFlags(
                certificate: "peer-cert-file", key: "peer-key-file",
                caFile: "peer-trusted-ca-file", requireCertificate: "peer-client-cert-auth",
                revocations: "peer-crl-file", automatic: "peer-auto-tls",
                commonNames: "peer-cert-allowed-cn", hosts: "peer-cert-allowed-hostname"),
            endpoints: urls)
        if members == nil, let url = urls.first(where: \.isSecure) {
            throw Self.withoutCertificate(
                url, "--peer-cert-file and --peer-key-file, or --peer-auto-tls")
        }
        members?.isBetweenMembers = true
        checksMemberAddresses = !settings.bool("peer-skip-client-san-verification")
        guard var dialing = members else { return }
        if case .selfSigned = dialing.identity {
            guard !dialing.verifiesPeer else {
                throw .settings(
                    "\(settings.source("peer-auto-tls")) generates unverifiable certificates",
                    remedy: "remove --peer-trusted-ca-file and --peer-client-cert-auth, or set "
                        + "--peer-cert-file and --peer-key-file")
            }
            dialing.identity = .none
        } else {
            dialing.verifiesPeer = true
        }
        let certificate = Self.file(settings, "peer-client-cert-file")
        let key = Self.file(settings, "peer-client-key-file")
        switch (certificate, key) {
        case (let certificate?, let key?):
            dialing.identity = .files(certificate: certificate, key: key)
        case (nil, nil): break
        default:
            throw .settings(
                "only one of --peer-client-cert-file and --peer-client-key-file is set",
                remedy: "set both or neither")
        }
        self.dialing = dialing
    }

    /// The names of the TLS flags for either client or peer connections.
    private struct TLSFlags {
        var certificate: String
        var key: String
        var caFile: String
        var requireCertificate: String
        var revocations: String
        var automatic: String
        var commonNames: String
        var hosts: String
    }

    private static func withoutCertificate(_ url: Endpoint, _ flags: String) -> StartupError {
        .settings(
            "\(url) needs a certificate, but none is configured",
            remedy: "set \(flags), or use http://")
    }

    private mutating func options(
        _ settings: RawSettings, _ flags: TLSFlags, endpoints: [Endpoint]
    ) throws(StartupError) -> TLSOptions? {
        let certificate = Self.file(settings, flags.certificate)
        let key = Self.file(settings, flags.key)
        var options = TLSOptions()
        let isAutomatic = settings.bool(flags.automatic)
        switch (certificate, key) {
        case (let certificate?, let key?):
            options.identity = .files(certificate: certificate, key: key)
            if isAutomatic {
                warnings.append(
                    "\(settings.source(flags.automatic)) has no effect with \(certificate.setting)"
                )
            }
        case (nil, nil) where isAutomatic:
            // A longer validity is never intended, and certificate dates have an upper limit.
            let years = try settings.number("self-signed-cert-validity", in: 1...100)
            let hosts = endpoints.map(\.host).filter { !["0.0.0.0", "::"].contains($0) }
            options.identity = .selfSigned(
                hosts: Array(Set(hosts)).sorted(), validityDays: Int(years) * 365)
        case (nil, nil): break
        case (let one, let other):
            let missing = one == nil ? flags.certificate : flags.key
            throw .settings(
                "\((one ?? other)?.setting ?? "") is set without --\(missing)",
                remedy: "set both the certificate and its key")
        }
        try readVerification(settings, flags, &options)
        try versions(settings, &options)
        if options.identity == .none {
            if options.verifiesPeer {
                throw .settings(
                    "\(settings.source(flags.caFile)) requires TLS to verify certificates",
                    remedy: "also set --\(flags.certificate) and --\(flags.key)")
            }
            return nil
        }
        if options.verifiesPeer, let open = endpoints.first(where: { !$0.isSecure }) {
            warnings.append(
                """
                \(open) also accepts plaintext connections, which present no certificate; switch \
                to https:// once they are no longer needed
                """)
        }
        return options
    }

    /// Reads the requirements for the other side's certificate.
    private func readVerification(
        _ settings: RawSettings, _ flags: TLSFlags, _ options: inout TLSOptions
    ) throws(StartupError) {
        options.caFile = Self.file(settings, flags.caFile)
        options.revocations = Self.file(settings, flags.revocations)
        // As in etcd, either setting enables verification.
        options.verifiesPeer = options.caFile != nil || settings.bool(flags.requireCertificate)
        let given = [flags.commonNames, flags.hosts].filter { settings.explicitValue($0) != nil }
        if given.count > 1 {
            throw .settings(
                "\(settings.source(given[0])) and \(settings.source(given[1])) are mutually "
                    + "exclusive",
                remedy: "set only one of them")
        }
        options.allowedCommonNames = try settings.allowlist(flags.commonNames)
        options.allowedHosts = try settings.allowlist(flags.hosts)
        options.allowedSetting = given.first.map(settings.source) ?? ""
        let needing = given.first ?? (options.revocations == nil ? nil : flags.revocations)
        if let needing, !options.verifiesPeer {
            throw .settings(
                "\(settings.source(needing)) has no effect: certificates are not verified",
                remedy: "also set --\(flags.caFile)")
        }
    }

    private mutating func versions(
        _ settings: RawSettings, _ options: inout TLSOptions
    ) throws(StartupError) {
        func version(_ flag: String) -> TLSProtocolVersion? {
            TLSProtocolVersion(rawValue: settings.text(flag))
        }
        options.lowestVersion = version("tls-min-version") ?? .tls12
        options.highestVersion = version("tls-max-version") ?? .tls13
        if options.lowestVersion == .tls13, options.highestVersion == .tls12 {
            throw .settings(
                "\(settings.source("tls-min-version")) is above \(settings.source("tls-max-version"))",
                remedy: "raise the maximum version or lower the minimum")
        }
        let source = settings.source("cipher-suites")
        let names = SettingText.list(settings.text("cipher-suites"))
        let insecure = names.filter { CipherSuite.insecureNames.contains($0.uppercased()) }
        for name in names where !insecure.contains(name) {
            // TLS 1.3 suites are always enabled and cannot be configured.
            if CipherSuite.namesOfTLS13.contains(name) { continue }
            guard let suite = CipherSuite(name) else {
                let nearest = NearestName.find(name, among: CipherSuite.all.map(\.name))
                throw .settings(
                    "\(source) contains the unknown cipher suite \"\(name)\"",
                    remedy: nearest.map { "try \($0)" }
                        ?? "use names such as \(CipherSuite.all[0].name)")
            }
            options.cipherSuites.append(suite)
        }
        if !options.cipherSuites.isEmpty, options.lowestVersion == .tls13 {
            throw .settings(
                "\(source) lists TLS 1.2 suites, which "
                    + "\(settings.source("tls-min-version")) excludes",
                remedy: "remove one of the two settings")
        }
        guard !insecure.isEmpty else { return }
        var note = "\(source): ignoring the insecure suites \(insecure.joined(separator: ", "))"
        if options.cipherSuites.isEmpty {
            // Falling back to the defaults would enable suites that the list excludes.
            guard options.highestVersion == .tls13 else {
                throw .settings(
                    "\(source) has only insecure suites",
                    remedy: "add one such as \(CipherSuite.all[0].name), or allow TLS 1.3")
            }
            options.lowestVersion = .tls13
            note += "; none is left for TLS 1.2, so connections need TLS 1.3"
        }
        if !warnings.contains(note) { warnings.append(note) }
    }

    private static func file(_ settings: RawSettings, _ flag: String) -> TLSFile? {
        settings.explicitValue(flag).map { TLSFile($0.text, setting: $0.source) }
    }
}
