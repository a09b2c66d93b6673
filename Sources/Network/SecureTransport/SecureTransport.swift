// SecureTransport: client and server TLS, using BoringSSL (swift-nio-ssl).
//
// `TLSSource` holds one side's certificate and trust settings, and reloads its files when they
// change. `TLSServerGate` and `addTLSClient` add TLS to a channel, transparently to later handlers.
//
// Guarantees:
// - No application data passes before the peer is verified.
// - A rejection names the certificate, and the name or date at fault.
// - Existing connections stay open when files change, and unusable files change nothing.
// - No message contains any part of a private key.

import MartletCertificates
import NIOSSL

/// The path of a TLS file, and the setting that specifies it.
package struct TLSFile: Sendable, Equatable {
    package var path: String
    /// The setting's name in messages, such as `--cert-file`.
    package var setting: String

    package init(_ path: String, setting: String) {
        self.path = path
        self.setting = setting
    }

    /// The setting and the path, for messages.
    package var title: String { "\(setting) \(path)" }
}

/// The supported TLS versions. Older ones are insecure.
package enum TLSProtocolVersion: String, Sendable, CaseIterable {
    case tls12 = "TLS1.2"
    case tls13 = "TLS1.3"

    var version: TLSVersion {
        switch self {
        case .tls12: .tlsv12
        case .tls13: .tlsv13
        }
    }
}

/// One side's TLS settings: its own certificate and its requirements for the peer.
package struct TLSOptions: Sendable, Equatable {
    /// The certificate that this side presents.
    package enum Identity: Sendable, Equatable {
        /// No certificate, which is allowed only for a client.
        case none
        case files(certificate: TLSFile, key: TLSFile)
        /// A self-signed certificate that each process generates.
        case selfSigned(hosts: [String], validityDays: Int)
    }

    package var identity = Identity.none
    /// The file of trusted CAs; nil for the system's CAs.
    package var caFile: TLSFile?
    /// The certificate revocation list.
    package var revocations: TLSFile?
    /// Whether the peer must present a valid certificate. A client should always require one.
    package var verifiesPeer = true
    /// The allowlist for the common name of the peer's certificate; empty to allow all.
    package var allowedCommonNames: [String] = []
    /// The hosts of which the peer's certificate must cover one; empty to allow all.
    package var allowedHosts: [String] = []
    /// Whether both sides are members. Without an allowlist, a member with a certificate from
    /// `kvctl tls` then requires that of a member, because the same CA issues those of users.
    package var isBetweenMembers: Bool = false
    /// The setting that lists the allowed names.
    package var allowedSetting = ""
    package var lowestVersion = TLSProtocolVersion.tls12
    package var highestVersion = TLSProtocolVersion.tls13
    /// The TLS 1.2 cipher suites; empty for BoringSSL's defaults.
    package var cipherSuites: [CipherSuite] = []
    /// The application protocols (ALPN), in order of preference.
    package var protocols: [String] = []

    package init() {}

    var files: [TLSFile] {
        var files = [caFile, revocations].compactMap(\.self)
        if case .files(let certificate, let key) = identity { files += [certificate, key] }
        return files
    }
}

/// A TLS 1.2 cipher suite, under the name that Go and etcd use.
package struct CipherSuite: Sendable, Equatable {
    package let name: String
    let cipher: NIOTLSCipher

    /// Returns nil if the name is unknown.
    package init?(_ name: String) {
        guard let suite = Self.all.first(where: { $0.name == name.uppercased() }) else {
            return nil
        }
        self = suite
    }

    private init(name: String, cipher: NIOTLSCipher) {
        self.name = name
        self.cipher = cipher
    }

    /// The TLS 1.3 suites, which cannot be configured.
    package static let namesOfTLS13 = [
        "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256",
    ]

    /// Suites that Go supports but classifies as insecure. They are never negotiated here.
    package static let insecureNames = [
        "TLS_RSA_WITH_RC4_128_SHA", "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
        "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
        "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", "TLS_RSA_WITH_AES_128_CBC_SHA256",
        "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    ]

    package static let all = ciphers.map { CipherSuite(name: $0.0, cipher: $0.1) }

    private static let ciphers: [(String, NIOTLSCipher)] = [
        ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", .TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256),
        ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", .TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256),
        ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", .TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384),
        ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", .TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384),
        (
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
            .TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
        ),
        (
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
            .TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
        ),
        // Go's names from before 1.14.
        (
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", .TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
        ),
        ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", .TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256),
        ("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", .TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA),
        ("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", .TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA),
        ("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", .TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA),
        ("TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", .TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA),
        ("TLS_RSA_WITH_AES_128_GCM_SHA256", .TLS_RSA_WITH_AES_128_GCM_SHA256),
        ("TLS_RSA_WITH_AES_256_GCM_SHA384", .TLS_RSA_WITH_AES_256_GCM_SHA384),
        ("TLS_RSA_WITH_AES_128_CBC_SHA", .TLS_RSA_WITH_AES_128_CBC_SHA),
        ("TLS_RSA_WITH_AES_256_CBC_SHA", .TLS_RSA_WITH_AES_256_CBC_SHA),
    ]
}

/// An error in a certificate, key, CA or CRL file, with its remedy.
package struct TLSFileError: Error, Equatable, Sendable, CustomStringConvertible {
    package var cause: String
    package var remedy: String

    package init(cause: String, remedy: String) {
        self.cause = cause
        self.remedy = remedy
    }

    package var description: String { "\(cause); \(remedy)" }
}
