import Crypto
import CryptoExtras
import MartletByteCoding
import MartletCertificates

/// An algorithm from RFC 7518 or RFC 8037 with its keys, for signing or only verifying JSON Web
/// Tokens.
struct SigningKey: Sendable {
    /// The signing algorithms that etcd supports.
    enum Method: String, CaseIterable, Sendable {
        case hs256 = "HS256"
        case hs384 = "HS384"
        case hs512 = "HS512"
        case rs256 = "RS256"
        case rs384 = "RS384"
        case rs512 = "RS512"
        case ps256 = "PS256"
        case ps384 = "PS384"
        case ps512 = "PS512"
        case es256 = "ES256"
        case es384 = "ES384"
        case es512 = "ES512"
        case edDSA = "EdDSA"

        fileprivate func digest(_ bytes: [UInt8]) -> any Digest {
            switch self {
            case .hs256, .rs256, .ps256, .es256, .edDSA: SHA256.hash(data: bytes)
            case .hs384, .rs384, .ps384, .es384: SHA384.hash(data: bytes)
            case .hs512, .rs512, .ps512, .es512: SHA512.hash(data: bytes)
            }
        }

        fileprivate var padding: _RSA.Signing.Padding {
            switch self {
            case .ps256, .ps384, .ps512: .PSS
            case .hs256, .hs384, .hs512, .rs256, .rs384, .rs512, .es256, .es384, .es512, .edDSA:
                .insecurePKCS1v1_5
            }
        }
    }

    private enum Keys: Sendable {
        case shared(SymmetricKey)
        case rsa(_RSA.Signing.PublicKey, _RSA.Signing.PrivateKey?)
        case p256(P256.Signing.PublicKey, P256.Signing.PrivateKey?)
        case p384(P384.Signing.PublicKey, P384.Signing.PrivateKey?)
        case p521(P521.Signing.PublicKey, P521.Signing.PrivateKey?)
        case ed25519(Curve25519.Signing.PublicKey, Curve25519.Signing.PrivateKey?)
    }

    /// The reason why the keys cannot be loaded.
    enum Fault: Error {
        case missing
        case mismatch
        case unreadable(isPrivate: Bool)
    }

    let method: Method
    private let keys: Keys

    /// Loads the keys from `--auth-token`. They are PEM, except for the HMAC algorithms, whose
    /// secret is the raw content of the private key file.
    init(
        _ method: Method, publicKey: [UInt8]?, privateKey: [UInt8]?
    ) throws(Fault) {
        self.method = method
        func pair<Public, Private>(
            _ readPublic: ([UInt8]) throws -> Public, _ readPrivate: ([UInt8]) throws -> Private,
            _ derive: (Private) -> Public, _ bytes: (Public) -> [UInt8]
        ) throws(Fault) -> (Public, Private?) {
            func read<Key>(
                _ file: [UInt8]?, isPrivate: Bool, _ read: ([UInt8]) throws -> Key
            ) throws(Fault) -> Key? {
                guard let file else { return nil }
                guard let der = Self.der(in: file, isPrivate: isPrivate), let key = try? read(der)
                else {
                    throw .unreadable(isPrivate: isPrivate)
                }
                return key
            }
            let given = try read(publicKey, isPrivate: false, readPublic)
            guard let own = try read(privateKey, isPrivate: true, readPrivate) else {
                guard let given else { throw .missing }
                return (given, nil)
            }
            if let given, bytes(given) != bytes(derive(own)) { throw .mismatch }
            return (derive(own), own)
        }
        switch method {
        case .hs256, .hs384, .hs512:
            guard let privateKey, !privateKey.isEmpty else { throw .missing }
            keys = .shared(SymmetricKey(data: privateKey))
        case .rs256, .rs384, .rs512, .ps256, .ps384, .ps512:
            // The "unsafe" parsers differ only in accepting 1024-bit keys, as etcd does.
            let (open, own) = try pair(
                { try _RSA.Signing.PublicKey(unsafeDERRepresentation: $0) },
                { try _RSA.Signing.PrivateKey(unsafeDERRepresentation: $0) },
                { $0.publicKey }, { Array($0.derRepresentation) })
            keys = .rsa(open, own)
        case .es256:
            let (open, own) = try pair(
                { try P256.Signing.PublicKey(derRepresentation: $0) },
                { try P256.Signing.PrivateKey(derRepresentation: $0) },
                { $0.publicKey }, { Array($0.rawRepresentation) })
            keys = .p256(open, own)
        case .es384:
            let (open, own) = try pair(
                { try P384.Signing.PublicKey(derRepresentation: $0) },
                { try P384.Signing.PrivateKey(derRepresentation: $0) },
                { $0.publicKey }, { Array($0.rawRepresentation) })
            keys = .p384(open, own)
        case .es512:
            let (open, own) = try pair(
                { try P521.Signing.PublicKey(derRepresentation: $0) },
                { try P521.Signing.PrivateKey(derRepresentation: $0) },
                { $0.publicKey }, { Array($0.rawRepresentation) })
            keys = .p521(open, own)
        case .edDSA:
            let (open, own) = try pair(
                { try Curve25519.Signing.PublicKey(derRepresentation: $0) },
                { try Curve25519.Signing.PrivateKey(derRepresentation: $0) },
                { $0.publicKey }, { Array($0.rawRepresentation) })
            keys = .ed25519(open, own)
        }
    }

    /// Returns the first private or public key in a PEM file. A certificate supplies its public
    /// key.
    private static func der(in file: [UInt8], isPrivate: Bool) -> [UInt8]? {
        for block in PEMFile(file).blocks where !block.bytes.isEmpty {
            if block.label.hasSuffix(isPrivate ? "PRIVATE KEY" : "PUBLIC KEY") {
                return block.bytes
            }
            if !isPrivate, let certificate = try? CertificateFacts(block.bytes) {
                return certificate.publicKey
            }
        }
        return nil
    }

    /// The method, and a short hash of what verifies signatures.
    var fingerprint: String {
        let verifier: [UInt8] =
            switch keys {
            case .shared(let key): code(for: [], key)
            case .rsa(let key, _): Array(key.derRepresentation)
            case .p256(let key, _): Array(key.rawRepresentation)
            case .p384(let key, _): Array(key.rawRepresentation)
            case .p521(let key, _): Array(key.rawRepresentation)
            case .ed25519(let key, _): Array(key.rawRepresentation)
            }
        let digest: [UInt8] = Array(SHA256.hash(data: verifier))
        return "\(method.rawValue) \(String(digest.integer(UInt32.self, at: 0), radix: 16))"
    }

    func signature(of bytes: [UInt8]) -> [UInt8]? {
        let digest = method.digest(bytes)
        return switch keys {
        case .shared(let key): code(for: bytes, key)
        case .rsa(_, let own):
            (try? own?.signature(for: digest, padding: method.padding)).map {
                Array($0.rawRepresentation)
            }
        case .p256(_, let own):
            (try? own?.signature(for: digest)).map { Array($0.rawRepresentation) }
        case .p384(_, let own):
            (try? own?.signature(for: digest)).map { Array($0.rawRepresentation) }
        case .p521(_, let own):
            (try? own?.signature(for: digest)).map { Array($0.rawRepresentation) }
        case .ed25519(_, let own): (try? own?.signature(for: bytes)).map { Array($0) }
        }
    }

    func isValid(_ signature: [UInt8], for bytes: [UInt8]) -> Bool {
        let digest = method.digest(bytes)
        switch keys {
        case .shared(let key): return Secrets.areEqual(signature[...], code(for: bytes, key)[...])
        case .rsa(let key, _):
            return key.isValidSignature(
                _RSA.Signing.RSASignature(rawRepresentation: signature), for: digest,
                padding: method.padding)
        case .p256(let key, _):
            return (try? P256.Signing.ECDSASignature(rawRepresentation: signature)).map {
                key.isValidSignature($0, for: digest)
            } ?? false
        case .p384(let key, _):
            return (try? P384.Signing.ECDSASignature(rawRepresentation: signature)).map {
                key.isValidSignature($0, for: digest)
            } ?? false
        case .p521(let key, _):
            return (try? P521.Signing.ECDSASignature(rawRepresentation: signature)).map {
                key.isValidSignature($0, for: digest)
            } ?? false
        case .ed25519(let key, _): return key.isValidSignature(signature, for: bytes)
        }
    }

    private func code(for bytes: [UInt8], _ key: SymmetricKey) -> [UInt8] {
        switch method {
        case .hs384: Array(HMAC<SHA384>.authenticationCode(for: bytes, using: key))
        case .hs512: Array(HMAC<SHA512>.authenticationCode(for: bytes, using: key))
        case .hs256, .rs256, .rs384, .rs512, .ps256, .ps384, .ps512, .es256, .es384, .es512, .edDSA:
            Array(HMAC<SHA256>.authenticationCode(for: bytes, using: key))
        }
    }
}
