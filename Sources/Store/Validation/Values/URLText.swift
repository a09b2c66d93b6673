import MartletIPAddresses

/// Validation of URLs and URIs according to RFC 3986.
enum URLText {
    private static let authorityEnds: [UInt8] = Array("/?#".utf8)
    private static let brackets: [UInt8] = Array("[]".utf8)
    /// What needs no percent-encoding, besides letters.
    private static let otherCharacters: [UInt8] = Array("0123456789-._~:/?@!$&'()*+,;=".utf8)

    /// Returns the error in a URL, which needs a host or a path after `//`, or nil if it is valid.
    static func validationError(inURL text: [UInt8]) -> ValidationError? {
        guard let colon = schemeEnd(text), text[colon...].starts(with: "://".utf8) else {
            return ValidationError("a URL must begin with a scheme and ://, such as https://")
        }
        if let error = validationError(inURI: text) { return error }
        let rest = text[(colon + 3)...]
        let authority = rest.prefix { !isEnd($0) }
        let host = host(of: authority)
        let isWeb = text.starts(with: "http".utf8)
        guard host.isEmpty, isWeb || !authority.isEmpty || authority.endIndex == text.endIndex
        else {
            return nil
        }
        return ValidationError("the URL has no host after ://", at: colon + 3)
    }

    /// Returns the error in a URI, or nil if it is valid. A URI needs only a scheme, as in
    /// `mailto:a@example.com`.
    static func validationError(inURI text: [UInt8]) -> ValidationError? {
        guard let colon = schemeEnd(text) else {
            return ValidationError("a URI must begin with a scheme, such as https:")
        }
        if let failure = wrongCharacter(in: text, from: colon + 1) { return failure }
        guard text[(colon + 1)...].starts(with: "//".utf8) else { return nil }
        let authority = text[(colon + 3)...].prefix { !isEnd($0) }
        guard authority.count(where: { $0 == UInt8(ascii: "@") }) <= 1 else {
            return ValidationError(
                "an @ in a user name or password must be encoded as %40", at: colon + 3)
        }
        let host = host(of: authority)
        if host.first == UInt8(ascii: "[") {
            let inner = String(decoding: host.dropFirst().dropLast(), as: UTF8.self)
            guard host.last == UInt8(ascii: "]"), IPAddress(strict: inner)?.isIPv6 == true else {
                return ValidationError(
                    "expected an IPv6 address between [ and ]", at: host.startIndex)
            }
        } else if let bracket = host.firstIndex(where: { brackets.contains($0) }) {
            return ValidationError(
                "brackets in a host are allowed only around an IPv6 address", at: bracket)
        }
        let port = authority[host.endIndex...].dropFirst()
        let number = port.isEmpty ? 0 : Int(String(decoding: port, as: UTF8.self)) ?? .max
        guard port.allSatisfy({ 0x30...0x39 ~= $0 }), number <= 65_535 else {
            return ValidationError("the port must be a number up to 65535", at: port.startIndex)
        }
        return nil
    }

    /// Returns the index of the colon after the scheme.
    private static func schemeEnd(_ text: [UInt8]) -> Int? {
        guard let colon = text.firstIndex(of: UInt8(ascii: ":")), let first = text.first,
            isLetter(first),
            text[..<colon].allSatisfy({ isLetter($0) || "0123456789+-.".utf8.contains($0) })
        else { return nil }
        return colon
    }

    /// The host in `user:password@host:port`.
    private static func host(of authority: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let start =
            authority.lastIndex(of: UInt8(ascii: "@")).map { $0 + 1 } ?? authority.startIndex
        let host = authority[start...]
        if host.first == UInt8(ascii: "["), let end = host.firstIndex(of: UInt8(ascii: "]")) {
            return host[...end]
        }
        return host.prefix { $0 != UInt8(ascii: ":") }
    }

    /// Returns whether this byte ends the authority, the part with the host and port.
    private static func isEnd(_ byte: UInt8) -> Bool { authorityEnds.contains(byte) }

    private static func isLetter(_ byte: UInt8) -> Bool { 0x61...0x7a ~= byte | 0x20 }

    private static func isHexadecimal(_ byte: UInt8) -> Bool {
        0x30...0x39 ~= byte || 0x61...0x66 ~= byte | 0x20
    }

    private static func wrongCharacter(in text: [UInt8], from start: Int) -> ValidationError? {
        var hasFragment = false
        var index = start
        // Brackets are allowed only in the host.
        let hostEnd =
            text[start...].starts(with: "//".utf8)
            ? (text[(start + 2)...].firstIndex(where: isEnd) ?? text.count) : start
        while index < text.count {
            let byte = text[index]
            switch byte {
            case UInt8(ascii: "%"):
                guard index + 2 < text.count, isHexadecimal(text[index + 1]),
                    isHexadecimal(text[index + 2])
                else {
                    return ValidationError(
                        "a % must be followed by two hexadecimal digits, or be encoded as %25",
                        at: index)
                }
                index += 2
            case UInt8(ascii: "#"):
                guard !hasFragment else {
                    return ValidationError("a second # must be encoded as %23", at: index)
                }
                hasFragment = true
            case UInt8(ascii: "["), UInt8(ascii: "]"):
                guard index < hostEnd else {
                    return ValidationError(
                        "brackets outside the host must be encoded as %5B and %5D", at: index)
                }
            case _ where isLetter(byte) || otherCharacters.contains(byte):
                break
            case 0x20: return ValidationError("a space must be encoded as %20", at: index)
            case 0x80...:
                return ValidationError(
                    "non-ASCII characters must be percent-encoded, or in a host written as xn--…",
                    at: index)
            default: return ValidationError("this character must be percent-encoded", at: index)
            }
            index += 1
        }
        return nil
    }
}
