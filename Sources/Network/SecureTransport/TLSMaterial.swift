import MartletByteCoding
import MartletCertificates
import NIOSSL
import Synchronization

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// One loaded version of a side's TLS files, with the context from which connections are created.
package struct TLSMaterial: Sendable {
    private(set) var context: NIOSSLContext
    let options: TLSOptions
    /// The certificates that this side presents, leaf first.
    package let chain: [CertificateFacts]
    /// The certificates in the CA file.
    package let caCertificates: [CertificateFacts]
    private let contents: Contents
    private let verifier: ChainVerifier
    /// Takes the place of a CA file.
    private let systemTrust: SystemTrust?
    private var sessions = SessionValidity()

    /// The leaf certificate that this side presents.
    package var certificate: CertificateFacts? { chain.first }

    /// The parsed content of the files. Each part can be reloaded independently.
    private struct Contents: Sendable {
        var identity: LoadedIdentity?
        var trusted: [(certificate: NIOSSLCertificate, parsed: ParsedCertificate)]
        var revocations: RevocationList
    }

    /// The earliest expiry of a CA that a session of this context relies on.
    private final class SessionValidity: Sendable {
        let notAfter = Mutex(Int64.max)
    }

    /// BoringSSL's defaults plus P-521 and Ed25519, which Go supports.
    private static let signatureAlgorithms: [NIOSSL.SignatureAlgorithm] = [
        .ecdsaSecp256R1Sha256, .rsaPssRsaeSha256, .rsaPkcs1Sha256, .ed25519,
        .ecdsaSecp384R1Sha384, .rsaPssRsaeSha384, .rsaPkcs1Sha384,
        .ecdsaSecp521R1Sha512, .rsaPssRsaeSha512, .rsaPkcs1Sha512, .rsaPkcs1Sha1,
    ]
    private static let curves: [NIOTLSCurve] = [
        .x25519_MLKEM768, .x25519, .secp256r1, .secp384r1, .secp521r1,
    ]

    /// - Parameter isServer: Whether this side accepts connections.
    init(_ options: TLSOptions, isServer: Bool) throws(TLSFileError) {
        let contents = Contents(
            identity: try LoadedIdentity.load(options.identity),
            trusted: try Self.trusted(options), revocations: try Self.revocations(options))
        try self.init(contents, options, isServer: isServer)
    }

    /// Reads the files again. The key pair, the CA file and the CRL each keep their previous
    /// content if they are unusable, so that a half-finished renewal cannot delay a revocation.
    func reloaded(isServer: Bool) -> (material: TLSMaterial, errors: [TLSFileError]) {
        var errors: [TLSFileError] = []
        var next = contents
        do throws(TLSFileError) {
            try options.caFile?.checkReloadable()
            next.trusted = try Self.trusted(options)
        } catch {
            errors.append(error)
        }
        do throws(TLSFileError) {
            try options.revocations?.checkReloadable()
            next.revocations = try Self.revocations(options)
        } catch {
            errors.append(error)
        }
        do throws(TLSFileError) {
            if case .files(let certificate, let key) = options.identity {
                for file in [certificate, key] { try file.checkReloadable() }
            }
            next.identity = try LoadedIdentity.load(options.identity)
            return (try TLSMaterial(next, options, isServer: isServer), errors)
        } catch {
            next.identity = contents.identity
            return ((try? TLSMaterial(next, options, isServer: isServer)) ?? self, errors + [error])
        }
    }

    private init(_ contents: Contents, _ options: TLSOptions, isServer: Bool) throws(TLSFileError) {
        self.options = options
        self.contents = contents
        let identity = contents.identity
        let trusted = contents.trusted
        chain = identity?.facts ?? []
        caCertificates = trusted.map(\.parsed.facts)
        systemTrust = options.caFile == nil && options.verifiesPeer ? SystemTrust() : nil
        verifier = ChainVerifier(
            anchors: trusted.map(\.parsed),
            revocations: contents.revocations,
            purpose: isServer ? .clientAuth : .serverAuth,
            anchorSource: options.caFile?.title ?? "the system's CA list",
            revocationSource: options.revocations?.path ?? "")

        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = options.lowestVersion.version
        configuration.maximumTLSVersion = options.highestVersion.version
        if !options.cipherSuites.isEmpty {
            configuration.cipherSuiteValues = options.cipherSuites.map(\.cipher)
        }
        configuration.applicationProtocols = options.protocols
        configuration.verifySignatureAlgorithms = Self.signatureAlgorithms
        configuration.curves = Self.curves
        // By default, a closed connection keeps its memory for 5 s if the peer does not read.
        configuration.shutdownTimeout = .milliseconds(100)
        // `verify` replaces the built-in verification; the roots only supply the list of CA names.
        configuration.certificateVerification =
            options.verifiesPeer ? .noHostnameVerification : .none
        configuration.trustRoots = .certificates(trusted.map(\.certificate))
        configuration.sendCANameList = isServer && options.verifiesPeer && !trusted.isEmpty
        if let identity {
            configuration.certificateChain = identity.chain.map { .certificate($0) }
            configuration.privateKey = .privateKey(identity.key)
        }
        do {
            context = try NIOSSLContext(configuration: configuration)
        } catch NIOSSLError.failedToLoadPrivateKey {
            guard case .files(let file, let key) = options.identity,
                let certificate = identity?.facts.first
            else {
                preconditionFailure("a freshly generated key must match its certificate")
            }
            throw TLSFileError(
                cause: "the key in \(key.title) does not match the certificate "
                    + "\(certificate.title) in \(file.path)",
                remedy: "use the key with which the certificate was issued")
        } catch {
            throw TLSFileError(
                cause: "cannot use the TLS files: \(TLSFailure.text(of: error))",
                remedy: "check "
                    + options.files.map(\.setting).joined(separator: ", "))
        }
    }

    private static func trusted(
        _ options: TLSOptions
    ) throws(TLSFileError) -> [(certificate: NIOSSLCertificate, parsed: ParsedCertificate)] {
        guard let file = options.caFile else { return [] }
        return try certificates(try file.read(), of: file)
    }

    private static func revocations(_ options: TLSOptions) throws(TLSFileError) -> RevocationList {
        guard let file = options.revocations else { return RevocationList() }
        let bytes = try file.read()
        do throws(MalformedBytes) {
            return try RevocationList(bytes)
        } catch {
            throw TLSFileError(
                cause: "\(file.title) is not a revocation list: \(error.reason)",
                remedy: "create it with `openssl ca -gencrl`")
        }
    }

    /// Parses the certificates in a PEM file, which must contain at least one.
    static func certificates(
        _ bytes: [UInt8], of file: TLSFile
    ) throws(TLSFileError) -> [(certificate: NIOSSLCertificate, parsed: ParsedCertificate)] {
        let content = PEMFile(bytes)
        guard content.damaged.isEmpty else {
            throw TLSFileError(
                cause: "\(file.title) has a malformed PEM block \"\(content.damaged[0])\"",
                remedy: "copy the file again")
        }
        var certificates: [(certificate: NIOSSLCertificate, parsed: ParsedCertificate)] = []
        for block in content.blocks
        where ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"].contains(block.label) {
            guard !block.bytes.isEmpty,
                let certificate = try? NIOSSLCertificate(bytes: block.bytes, format: .der),
                let parsed = ParsedCertificate(certificate)
            else {
                throw TLSFileError(
                    cause: "certificate \(certificates.count + 1) in \(file.title) is malformed",
                    remedy: "copy the file again")
            }
            certificates.append((certificate, parsed))
        }
        guard certificates.isEmpty else { return certificates }
        let found = content.blocks.map { "\"\($0.label)\"" }.joined(separator: ", ")
        throw TLSFileError(
            cause: "\(file.title) has no certificate" + (found.isEmpty ? "" : ", only \(found)"),
            remedy: "use a PEM file that contains BEGIN CERTIFICATE")
    }

    /// Verifies the peer's chain during a full handshake, and returns its leaf.
    func verify(
        _ presented: [NIOSSLCertificate], now: Int64
    ) throws(CertificateRejection) -> CertificateFacts {
        let parsed = presented.compactMap { ParsedCertificate($0) }
        guard parsed.count == presented.count else { throw .malformed }
        let path = try trustedPath(parsed, now: now)
        let notAfter = path.dropFirst().map(\.facts.notAfter).min() ?? .max
        sessions.notAfter.withLock { $0 = min($0, notAfter) }
        return path[0].facts
    }

    private func trustedPath(_ presented: [ParsedCertificate], now: Int64)
        throws(CertificateRejection) -> [ParsedCertificate]
    {
        var verifier: ChainVerifier = verifier
        if let systemTrust { verifier.anchors = systemTrust.anchors(for: presented) }
        return try verifier.verify(presented, now: now)
    }

    /// Replaces the context once a CA that a session relied on has expired. A resumed session skips
    /// chain verification, and the new ticket keys force full handshakes.
    mutating func discardExpiredSessions(now: Int64) {
        guard sessions.notAfter.withLock({ now > $0 }),
            let fresh = try? NIOSSLContext(configuration: context.configuration)
        else { return }
        context = fresh
        sessions = SessionValidity()
    }

    /// Checks the dates and the allowlists for a peer certificate that TLS has accepted. Returns
    /// the reason to reject it, if any.
    func rejection(of facts: CertificateFacts, now: Int64) -> CertificateRejection? {
        // Check the dates here too, because a resumed session skips chain verification.
        if let rejection = CertificateRejection.dates(of: facts, now: now) { return rejection }
        let member: String = CertificateAuthority.memberCommonName
        let isOwnKindRequired: Bool =
            options.isBetweenMembers && options.allowedSetting.isEmpty
            && certificate?.subject.commonName == member
        if isOwnKindRequired, facts.subject.commonName != member {
            return .nameNotAllowed(
                facts, setting: "the default of --peer-cert-allowed-cn", allowed: [member])
        }
        let names = options.allowedCommonNames
        if !names.isEmpty, !names.contains(where: { $0 == facts.subject.commonName }) {
            return .nameNotAllowed(facts, setting: options.allowedSetting, allowed: names)
        }
        let hosts = options.allowedHosts
        if !hosts.isEmpty, !hosts.contains(where: facts.names.contains) {
            return .nameNotAllowed(facts, setting: options.allowedSetting, allowed: hosts)
        }
        return nil
    }

    /// The reason why peers will reject this side's certificate: it has expired or is not yet
    /// valid.
    package var ownCertificateProblem: CertificateRejection? {
        certificate.flatMap { CertificateRejection.dates(of: $0, now: Self.now) }
    }

    /// The reason why this side would reject the chain of `other` in a handshake, host names aside.
    package func rejection(ofChainOf other: TLSMaterial) -> CertificateRejection? {
        guard options.verifiesPeer, let identity = other.contents.identity else { return nil }
        do throws(CertificateRejection) {
            let path: [ParsedCertificate] = try trustedPath(
                identity.chain.compactMap { ParsedCertificate($0) }, now: Self.now)
            return rejection(of: path[0].facts, now: Self.now)
        } catch {
            return error
        }
    }

    /// The current time in seconds since 1970.
    static var now: Int64 { Int64(time(nil)) }
}

/// A certificate chain and its private key.
private struct LoadedIdentity: Sendable {
    var chain: [NIOSSLCertificate]
    var facts: [CertificateFacts]
    var key: NIOSSLPrivateKey

    static func load(_ identity: TLSOptions.Identity) throws(TLSFileError) -> LoadedIdentity? {
        switch identity {
        case .none: return nil
        case .files(let certificate, let key):
            let certificates = try TLSMaterial.certificates(try certificate.read(), of: certificate)
            return LoadedIdentity(
                chain: certificates.map(\.certificate), facts: certificates.map(\.parsed.facts),
                key: try Self.key(key))
        case .selfSigned(let hosts, let validityDays):
            do {
                return try make(hosts, validityDays)
            } catch {
                preconditionFailure("BoringSSL rejected the generated certificate: \(error)")
            }
        }
    }

    private static func make(_ hosts: [String], _ validityDays: Int) throws -> LoadedIdentity {
        let now = TLSMaterial.now
        var generator = SystemRandomNumberGenerator()
        let certificate = SelfSignedCertificate(
            commonName: "martlet", hosts: hosts,
            serial: (0..<16).map { _ in UInt8.random(in: 0...255, using: &generator) },
            // Backdate the certificate by an hour to allow for clock skew.
            notBefore: now - 3_600, notAfter: now + Int64(validityDays) * 86_400)
        let (bytes, key) = try certificate.generate()
        return LoadedIdentity(
            chain: [try NIOSSLCertificate(bytes: bytes, format: .der)],
            facts: [try CertificateFacts(bytes)],
            key: try NIOSSLPrivateKey(bytes: key, format: .der))
    }

    private static func key(_ file: TLSFile) throws(TLSFileError) -> NIOSSLPrivateKey {
        let blocks = PEMFile(try file.read()).blocks
        if blocks.contains(where: { $0.label == "ENCRYPTED PRIVATE KEY" }) {
            throw TLSFileError(
                cause: "the key in \(file.title) is encrypted",
                remedy: "remove its passphrase: openssl pkey -in FILE -out NEWFILE")
        }
        guard
            let block = blocks.first(where: {
                $0.label.hasSuffix("PRIVATE KEY") && !$0.bytes.isEmpty
            })
        else {
            throw TLSFileError(
                cause: "\(file.title) has no private key",
                remedy: "use a PEM file that contains BEGIN PRIVATE KEY")
        }
        do {
            // As in Go, the content decides between PKCS #1, PKCS #8 and SEC 1, not the label.
            return try NIOSSLPrivateKey(bytes: block.bytes, format: .der)
        } catch {
            throw TLSFileError(
                cause: "cannot parse the key in \(file.title)",
                remedy: "use an RSA, ECDSA or Ed25519 key")
        }
    }
}
