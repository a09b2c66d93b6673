import KVCore
import MartletByteCoding
import MartletJSONCoding
import MartletServiceProcess
import MartletTextDecoding
import NIOCore

/// JSON Web Tokens, as etcd issues them with `--auth-token jwt,…`. Any service that has the signing
/// key can issue them too.
///
/// The claims are `username`, `exp` in seconds since 1970, and `revision`, the auth revision at
/// which the token was issued. etcd rejects a token after any change of users or roles. Here it
/// stays valid until its user's password changes.
///
/// A restored cluster usually has its source's key, but the two count their auth revisions
/// separately. A member's token therefore also names its cluster, and no other accepts it.
struct JSONWebTokens: TokenProvider {
    private static let maxDepth = 8
    private static let clusterClaim: String = "martlet_cluster"

    let key: SigningKey
    let ttl: TimeAmount
    let clusterID: UInt64
    let isExtendedByUse = false

    private var cluster: String { String(clusterID, radix: 16) }

    func token(for name: [UInt8], authRevision: UInt64, by auth: AuthState) -> String? {
        let header = JSON.object([("alg", .string(key.method.rawValue)), ("typ", .string("JWT"))])
        let end = WallClock.now / 1_000_000 + UInt64(ttl.nanoseconds / 1_000_000_000)
        let claims = JSON.object([
            ("exp", .unsigned(end)), ("revision", .unsigned(authRevision)),
            ("username", .string(String(decoding: name, as: UTF8.self))),
            (Self.clusterClaim, .string(cluster)),
        ])
        let content = [header, claims].map { Base64.encodeURLSafe(Array($0.text.utf8)) }.joined(
            separator: ".")
        return key.signature(of: Array(content.utf8)).map {
            content + "." + Base64.encodeURLSafe($0)
        }
    }

    func verify(_ token: String, by auth: AuthState) -> (principal: Principal, end: UInt64)? {
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let signature = Base64.decode(Array(parts[2].utf8)),
            // Require the configured algorithm. If the token could choose, "none" would bypass the
            // signature.
            Self.properties(of: parts[0])?["alg"] == .text(Array(key.method.rawValue.utf8)),
            key.isValid(signature, for: Array((parts[0] + "." + parts[1]).utf8)),
            let claims = Self.properties(of: parts[1]), case .text(let name)? = claims["username"],
            case .number(let end)? = claims["exp"], case .number(let revision)? = claims["revision"]
        else { return nil }
        if let issuer = claims[Self.clusterClaim], issuer != .text(Array(cluster.utf8)) {
            return nil
        }
        if case .number(let start)? = claims["nbf"], start > WallClock.now / 1_000_000 {
            return nil
        }
        return (
            Principal(name: name, authRevision: max(revision, 1)),
            end > .max / 1_000 ? .max : end * 1_000
        )
    }

    private enum Value: Equatable {
        case text([UInt8])
        case number(UInt64)
    }

    /// Decodes the string and integer properties of a token part. Returns nil if it is malformed or
    /// repeats such a property.
    private static func properties(of part: Substring) -> [String: Value]? {
        guard let text = Base64.decode(Array(part.utf8)) else { return nil }
        var members: [String: Value] = [:]
        var isTwice = false
        do throws(JSONReader.ParseError) {
            var reader = JSONReader(text, maxDepth: maxDepth)
            try reader.readObject { reader, name throws(JSONReader.ParseError) in
                let name = String(untrusted: name)
                var value: Value?
                switch try reader.kind() {
                case .string: value = .text(try reader.readString())
                case .number:
                    let digits = String(decoding: try reader.readNumber(), as: UTF8.self)
                    value = Double(digits).flatMap { UInt64(exactly: $0.rounded(.down)) }.map(
                        Value.number)
                case .null, .bool, .object, .array: try reader.skipValue()
                }
                if let value, members.updateValue(value, forKey: name) != nil { isTwice = true }
            }
        } catch {
            return nil
        }
        return isTwice ? nil : members
    }
}

extension Base64 {
    /// Encodes as base64url without padding, so that a token is valid in any header.
    static func encodeURLSafe(_ bytes: [UInt8]) -> String {
        String(
            decoding: encode(bytes).utf8.compactMap { letter in
                switch letter {
                case UInt8(ascii: "="): nil
                case UInt8(ascii: "+"): UInt8(ascii: "-")
                case UInt8(ascii: "/"): UInt8(ascii: "_")
                default: letter
                }
            }, as: UTF8.self)
    }
}
