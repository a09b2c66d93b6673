import MartletIPAddresses

/// The string formats that a schema's `format` keyword can require.
enum TextFormat: String, Sendable, CaseIterable {
    case date, time
    case dateTime = "date-time"
    case email, hostname, ipv4, ipv6, uri, uuid, regex
    case duration, iri
    case uriReference = "uri-reference"
    case iriReference = "iri-reference"
    case uriTemplate = "uri-template"
    case jsonPointer = "json-pointer"
    case relativeJSONPointer = "relative-json-pointer"

    /// Formats of draft 7 and later that need the IDNA tables.
    static let unsupported: Set<String> = ["idn-email", "idn-hostname"]

    /// The draft that introduced the format.
    var firstDraft: SchemaDraft {
        switch self {
        case .dateTime, .email, .hostname, .ipv4, .ipv6, .uri: .draft4
        case .uriReference, .uriTemplate, .jsonPointer: .draft6
        case .date, .time, .regex, .iri, .iriReference, .relativeJSONPointer: .draft7
        case .uuid, .duration: .draft2019
        }
    }

    /// A description of the format with an example, worded to follow "expected".
    var example: String {
        switch self {
        case .date: "a date such as 2024-12-31"
        case .time: "a time with a time zone, such as 23:59:00Z"
        case .dateTime: "a date, time and time zone, such as 2024-12-31T23:59:00Z"
        case .email: "an email address such as name@example.com"
        case .hostname: "a hostname such as www.example.com"
        case .ipv4: "an IPv4 address such as 192.0.2.1"
        case .ipv6: "an IPv6 address such as 2001:db8::1"
        case .uri: "a URI with a scheme, such as https://example.com/"
        case .uuid: "a UUID, such as 123e4567-e89b-12d3-a456-426614174000"
        case .regex: "a regular expression"
        case .duration: "an ISO 8601 duration such as PT1H30M"
        case .iri: "an IRI such as https://example.com/é"
        case .uriReference, .iriReference: "a URI or a relative reference such as ../a"
        case .uriTemplate: "a URI template such as /users/{id}"
        case .jsonPointer: "a JSON Pointer such as /a/0"
        case .relativeJSONPointer: "a relative JSON Pointer such as 1/a"
        }
    }

    /// Returns whether a string has this format. The caller checks `regex` itself, because that
    /// consumes steps.
    func matches(_ text: [UInt8]) -> Bool {
        guard text.count <= ValidationLimits.scalarBytes else { return false }
        switch self {
        case .date: return Self.date(text[...]) != nil
        case .time: return Self.isTime(text[...])
        case .dateTime:
            return text.count > 11 && Self.date(text[..<10]) != nil && text[10] | 0x20 == 0x74
                && Self.isTime(text[11...])
        case .email:
            guard let sign = text.lastIndex(of: UInt8(ascii: "@")) else { return false }
            return (1...64).contains(sign) && Self.isHostname(text[(sign + 1)...])
                && text[..<sign].allSatisfy { $0 > 0x20 && $0 != 0x7f && $0 != UInt8(ascii: "@") }
        case .hostname: return Self.isHostname(text[...])
        case .ipv4, .ipv6:
            return IPAddress(strict: String(decoding: text, as: UTF8.self))?.isIPv6
                == (self == .ipv6)
        case .uri: return URLText.validationError(inURI: text) == nil
        case .uuid:
            return text.count == 36
                && text.enumerated().allSatisfy { place, byte in
                    [8, 13, 18, 23].contains(place)
                        ? byte == UInt8(ascii: "-")
                        : 0x30...0x39 ~= byte || 0x61...0x66 ~= byte | 0x20
                }
        case .regex: return true
        case .duration: return Self.isDuration(text)
        case .iri: return TextFormat.uri.matches(Self.asURI(text))
        case .uriReference: return Self.isURIReference(text)
        case .iriReference: return Self.isURIReference(Self.asURI(text))
        case .uriTemplate: return Self.isURITemplate(text)
        case .jsonPointer: return Self.isPointer(text[...])
        case .relativeJSONPointer: return Self.isRelativePointer(text)
        }
    }

    private static func isHostname(_ text: ArraySlice<UInt8>) -> Bool {
        let labels = text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        return text.count <= 253
            && labels.allSatisfy { label in
                (1...63).contains(label.count) && label.first != 0x2d && label.last != 0x2d
                    && label.allSatisfy {
                        0x30...0x39 ~= $0 || 0x61...0x7a ~= $0 | 0x20 || $0 == 0x2d
                    }
            }
    }

    // MARK: - References

    /// Replaces each byte beyond ASCII with a character that is valid anywhere but in a scheme.
    private static func asURI(_ iri: [UInt8]) -> [UInt8] {
        iri.map { $0 < 0x80 ? $0 : UInt8(ascii: "_") }
    }

    private static func isURIReference(_ text: [UInt8]) -> Bool {
        let hasScheme = text.first(where: ":/?#".utf8.contains) == UInt8(ascii: ":")
        return URLText.validationError(inURI: hasScheme ? text : Array("a:".utf8) + text) == nil
    }

    /// RFC 6570: literals, and expressions such as `{?name,list*}` or `{name:3}`.
    private static func isURITemplate(_ text: [UInt8]) -> Bool {
        func isVariable(_ text: ArraySlice<UInt8>) -> Bool {
            let name = text.prefix {
                0x30...0x39 ~= $0 || 0x61...0x7a ~= $0 | 0x20 || "_.%".utf8.contains($0)
            }
            let modifier = text[name.endIndex...]
            let length = modifier.dropFirst()
            let isLength =
                modifier.first == UInt8(ascii: ":") && 1...4 ~= length.count
                && length.first != 0x30 && number(length, digits: length.count) != nil
            return !name.isEmpty && (modifier.isEmpty || modifier == [0x2a] || isLength)
        }
        var rest = text[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "{") else {
                if byte <= 0x20 || "\"<>\\^`|}".utf8.contains(byte) { return false }
                continue
            }
            guard let end = rest.firstIndex(of: UInt8(ascii: "}")) else { return false }
            let hasOperator = "+#./;?&".utf8.contains(rest[rest.startIndex])
            let variables = rest[..<end].dropFirst(hasOperator ? 1 : 0)
                .split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
            guard variables.allSatisfy(isVariable) else { return false }
            rest = rest[(end + 1)...]
        }
        return true
    }

    private static func isPointer(_ text: ArraySlice<UInt8>) -> Bool {
        let escapes = text.split(separator: UInt8(ascii: "~"), omittingEmptySubsequences: false)
        return (text.isEmpty || text.first == UInt8(ascii: "/"))
            && escapes.dropFirst().allSatisfy { $0.first == 0x30 || $0.first == 0x31 }
    }

    private static func isRelativePointer(_ text: [UInt8]) -> Bool {
        let levels = text.prefix { 0x30...0x39 ~= $0 }
        let rest = text[levels.endIndex...]
        return !levels.isEmpty && (levels.count == 1 || levels.first != 0x30)
            && (rest == [UInt8(ascii: "#")] || isPointer(rest))
    }

    /// RFC 3339, appendix A.
    private static func isDuration(_ text: [UInt8]) -> Bool {
        func hasUnits(_ part: ArraySlice<UInt8>, _ units: String) -> Bool {
            var rest = part
            var units = units.utf8[...]
            while !rest.isEmpty {
                let digits = rest.prefix { 0x30...0x39 ~= $0 }
                rest = rest[digits.endIndex...]
                guard !digits.isEmpty, let unit = rest.popFirst(),
                    let position = units.firstIndex(of: unit)
                else { return false }
                units = units[position...].dropFirst()
            }
            return true
        }
        guard text.count > 1, text[0] == UInt8(ascii: "P") else { return false }
        let date = text.dropFirst().prefix { $0 != UInt8(ascii: "T") }
        let time = text[date.endIndex...]
        guard !time.isEmpty else { return hasUnits(date, "W") || hasUnits(date, "YMD") }
        return time.count > 1 && hasUnits(date, "YMD") && hasUnits(time.dropFirst(), "HMS")
    }

    // MARK: - Dates (RFC 3339 section 5.6)

    /// Parses a decimal number of exactly `digits` digits.
    private static func number(_ text: ArraySlice<UInt8>, digits: Int) -> Int? {
        guard text.count == digits, text.allSatisfy({ 0x30...0x39 ~= $0 }) else { return nil }
        return text.reduce(0) { $0 * 10 + Int($1) - 0x30 }
    }

    private static func date(_ text: ArraySlice<UInt8>) -> (year: Int, month: Int, day: Int)? {
        let parts = text.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard parts.count == 3, let year = number(parts[0], digits: 4),
            let month = number(parts[1], digits: 2), let day = number(parts[2], digits: 2),
            (1...12).contains(month)
        else { return nil }
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        let days = [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1]
        return (1...days).contains(day) ? (year, month, day) : nil
    }

    private static func minutes(_ text: ArraySlice<UInt8>) -> Int? {
        let parts = text.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        guard parts.count == 2, let hours = number(parts[0], digits: 2), hours < 24,
            let minutes = number(parts[1], digits: 2), minutes < 60
        else { return nil }
        return hours * 60 + minutes
    }

    private static func isTime(_ text: ArraySlice<UInt8>) -> Bool {
        let clock = text.prefix { "0123456789:.".utf8.contains($0) }
        let zone = text[clock.endIndex...]
        var offset = 0
        if zone.count != 1 || zone.first.map({ $0 | 0x20 }) != UInt8(ascii: "z") {
            guard let sign = zone.first, sign == 0x2b || sign == 0x2d,
                let minutes = minutes(zone.dropFirst())
            else { return false }
            offset = sign == 0x2d ? -minutes : minutes
        }
        let parts = clock.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let hasFraction: Bool = parts.count == 2 && !parts[1].isEmpty && !parts[1].contains(0x3a)
        guard parts.count == 1 || hasFraction,
            parts[0].count == 8, let minutes = minutes(parts[0].prefix(5)),
            parts[0][parts[0].startIndex + 5] == 0x3a,
            let seconds = number(parts[0].suffix(2), digits: 2)
        else { return false }
        // Leap seconds come at the end of a day in UTC.
        let isLeapSecond: Bool = seconds == 60 && (minutes - offset + 2_880) % 1_440 == 1_439
        return seconds < 60 || isLeapSecond
    }
}
