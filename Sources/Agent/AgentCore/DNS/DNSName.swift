/// Conversions between labels, host names and addresses.
enum DNSName {
    /// RFC 1035, section 2.3.4.
    private static let maxLabelBytes: Int = 63
    static let maxNameBytes: Int = 255

    /// Whether the labels fit the wire format. Truncating them would name another host.
    static func isValid(_ labels: [String]) -> Bool {
        !labels.isEmpty && labels.allSatisfy { (1...maxLabelBytes).contains($0.utf8.count) }
            && labels.reduce(1) { $0 + 1 + $1.utf8.count } <= maxNameBytes
    }

    /// The labels of a host name in lower case; nil if DNS cannot represent it.
    static func labels(_ host: String) -> [String]? {
        let labels: [String] = host.lowercased().split(separator: ".").map(String.init)
        return isValid(labels) ? labels : nil
    }

    /// Whether a name is under `in-addr.arpa` or `ip6.arpa`.
    static func isReverse(_ labels: [String]) -> Bool {
        labels.suffix(2) == ["in-addr", "arpa"] || labels.suffix(2) == ["ip6", "arpa"]
    }

    /// The address that a complete reverse name represents (RFC 1035, 3.5; RFC 3596, 2.5).
    static func address(ofReverse labels: [String]) -> [UInt8]? {
        guard isReverse(labels) else { return nil }
        let parts: [String] = labels.dropLast(2).reversed()
        if labels.suffix(2).first == "ip6" {
            guard parts.count == 32, parts.allSatisfy({ $0.utf8.count == 1 }) else { return nil }
            return address(ofHex: parts.joined())
        }
        let bytes: [UInt8] = parts.compactMap { UInt8($0) }
        return bytes.count == 4 && bytes.map { "\($0)" } == parts ? bytes : nil
    }

    /// The address that 8 or 32 hexadecimal digits represent.
    static func address(ofHex label: String) -> [UInt8]? {
        let digits: [Int] = label.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
        guard digits.count == label.count, digits.count == 8 || digits.count == 32 else {
            return nil
        }
        return stride(from: 0, to: digits.count, by: 2).map {
            UInt8(digits[$0] << 4 | digits[$0 + 1])
        }
    }

    /// An address as one label of hexadecimal digits.
    static func hex(_ address: [UInt8]) -> String {
        address.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
