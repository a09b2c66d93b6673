import MartletSecureTransport

/// The client's TLS settings.
///
/// They apply to `https://` endpoints, and to endpoints without a scheme if any setting is present.
/// Files are in PEM format. A changed file is reloaded for new connections.
public struct KVClientTLS: Sendable, Equatable {
    /// The CA bundle for verifying servers; nil uses the system's trust store.
    public var caFile: String?
    /// The client certificate, for mTLS.
    public var certificateFile: String?
    /// The private key of the client certificate.
    public var keyFile: String?
    /// Whether to skip verification of the server. This allows man-in-the-middle attacks.
    public var skipsVerification: Bool

    /// Creates TLS settings.
    public init(
        caFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil,
        skipsVerification: Bool = false
    ) {
        self.caFile = caFile
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.skipsVerification = skipsVerification
    }

    /// The names of the settings in error messages.
    private static let names = (
        authority: "the CA file", certificate: "the certificate file",
        key: "the key file"
    )

    /// Whether any setting differs from its default.
    var isConfigured: Bool { self != KVClientTLS() }

    package func options() throws(TLSFileError) -> TLSOptions {
        var options = TLSOptions()
        options.protocols = ["h2"]
        options.verifiesPeer = !skipsVerification
        options.caFile = caFile.map { TLSFile($0, setting: Self.names.authority) }
        switch (certificateFile, keyFile) {
        case (let certificate?, let key?):
            options.identity = .files(
                certificate: TLSFile(certificate, setting: Self.names.certificate),
                key: TLSFile(key, setting: Self.names.key))
        case (nil, nil): break
        default:
            throw TLSFileError(
                cause: "a client certificate and its key must be set together",
                remedy: "set both or neither")
        }
        return options
    }
}
