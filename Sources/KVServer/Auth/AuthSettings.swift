import MartletSettings
import NIOCore

/// The settings for passwords and tokens.
struct AuthSettings: Sendable {
    /// The bcrypt cost: the base-2 logarithm of the number of rounds.
    var bcryptCost = 10
    /// The time after which an unused simple token expires.
    var tokenTTL = TimeAmount.seconds(300)
    /// The key and TTL of JSON Web Tokens; nil for simple tokens.
    var signing: (key: SigningKey, life: TimeAmount)?

    init() {}

    /// Equal on members that accept each other's tokens.
    var tokenKey: String { signing?.key.fingerprint ?? "simple" }

    func tokenProvider(clusterID: UInt64) -> any TokenProvider {
        if let signing {
            return JSONWebTokens(key: signing.key, ttl: signing.life, clusterID: clusterID)
        }
        return SimpleTokens(ttlMilliseconds: UInt64(tokenTTL.nanoseconds / 1_000_000))
    }
}

extension AuthSettings {
    private static let flag = "auth-token"
    private static let maxTokenSeconds: Int64 = 365 * 86_400
    private static let defaultWebTokenTTL = Duration.seconds(300)

    init(_ settings: RawSettings) throws(StartupError) {
        bcryptCost = Int(try settings.number("bcrypt-cost", in: 4...31))
        tokenTTL = .seconds(
            try settings.number("auth-token-ttl", in: 1...Self.maxTokenSeconds))
        let parts = SettingText.list(settings.text(Self.flag))
        switch parts.first {
        case "simple" where parts.count == 1: break
        case "jwt": signing = try Self.signing(Array(parts.dropFirst()), settings.source(Self.flag))
        default:
            throw .settings(
                "\(settings.source(Self.flag)) is \"\(parts.first ?? "")\"",
                remedy: "use simple, or jwt with its options")
        }
    }

    private static func signing(
        _ options: [String], _ source: String
    ) throws(StartupError) -> (SigningKey, TimeAmount) {
        var values: [String: String] = [:]
        for option in options {
            let pair = option.split(separator: "=", maxSplits: 1).map(String.init)
            guard pair.count == 2, ["sign-method", "pub-key", "priv-key", "ttl"].contains(pair[0]),
                values.updateValue(pair[1], forKey: pair[0]) == nil
            else {
                throw .settings(
                    "\(source) has the unknown or repeated jwt option \"\(pair.first ?? option)\"",
                    remedy:
                        "the options are sign-method, priv-key, pub-key and ttl, each as NAME=VALUE"
                )
            }
        }
        guard let method = values["sign-method"].flatMap(SigningKey.Method.init(rawValue:)) else {
            let known = SigningKey.Method.allCases.map(\.rawValue).joined(separator: ", ")
            throw .settings(
                "\(source) has a missing or unknown sign-method",
                remedy: "choose one of \(known)")
        }
        let life = values["ttl"].map(GoDuration.parse) ?? defaultWebTokenTTL
        guard let life, life >= .seconds(1), life <= .seconds(maxTokenSeconds) else {
            throw .settings(
                "\(source) has the ttl \"\(values["ttl"] ?? "")\"",
                remedy: "use a duration of at least 1s, such as 10m")
        }
        func file(_ option: String) throws(StartupError) -> [UInt8]? {
            guard let path = values[option] else { return nil }
            return try ConfigurationFile.bytes(of: path, "the key", source: source)
        }
        let publicKey = try file("pub-key")
        let privateKey = try file("priv-key")
        do throws(SigningKey.Fault) {
            return (
                try SigningKey(method, publicKey: publicKey, privateKey: privateKey),
                .seconds(Int64(life / .seconds(1)))
            )
        } catch {
            throw .settings(
                "\(source) \(error.cause(method))",
                remedy:
                    "use a PEM key that matches the method, or a secret file for HS256 to HS512"
            )
        }
    }
}

extension SigningKey.Fault {
    /// Describes the fault without revealing the content of the key files.
    fileprivate func cause(_ method: SigningKey.Method) -> String {
        switch self {
        case .missing: "names no key for \(method.rawValue)"
        case .mismatch: "names a pub-key and a priv-key that do not match"
        case .unreadable(let isPrivate):
            "names a \(isPrivate ? "priv-key" : "pub-key") that is invalid for \(method.rawValue)"
        }
    }
}
