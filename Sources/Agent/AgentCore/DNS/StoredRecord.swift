import MartletJSONCoding
import MartletTextDecoding

/// A record in the SkyDNS format, which CoreDNS and external-dns also use: a JSON object under a
/// key that has the name's labels in reverse order, such as `/skydns/com/example/web/1`.
struct StoredRecord: Hashable, Sendable {
    private static let maxDepth = 8
    private static let defaultTTL: UInt32 = 300

    var host = ""
    var port: UInt16 = 0
    var priority: UInt16 = 10
    var weight: UInt16 = 100
    var seconds = defaultTTL
    var text = ""
    /// The number of labels to remove from the left of the key's name to form an SRV target.
    var strippedLabels = 0
    var group = ""
    /// Whether `host` is also a mail exchanger.
    var isMail: Bool = false

    /// Returns nil for an invalid value, which is skipped without affecting other records.
    init?(_ value: [UInt8]) {
        var reader = JSONReader(value, maxDepth: Self.maxDepth)
        do throws(JSONReader.ParseError) {
            try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
                // Go, in which these records are usually written and read, ignores null and case.
                guard try !reader.skipNull() else { return }
                switch String(untrusted: name).lowercased() {
                case "mail": isMail = try reader.readBool()
                case "host": host = String(untrusted: try reader.readString())
                case "port": port = try Self.number(&reader)
                case "priority": priority = try Self.number(&reader)
                case "weight": weight = try Self.number(&reader)
                case "ttl": seconds = try Self.number(&reader)
                case "text": text = String(untrusted: try reader.readString())
                case "targetstrip": strippedLabels = try Self.number(&reader)
                case "group": group = String(untrusted: try reader.readString())
                default: try reader.skipValue()
                }
            }
        } catch {
            return nil
        }
    }

    private static func number<Number: FixedWidthInteger>(
        _ reader: inout JSONReader
    ) throws(JSONReader.ParseError) -> Number {
        let digits = String(decoding: try reader.readNumber(), as: UTF8.self)
        guard let number = Number(digits), number >= 0 else {
            throw reader.fault("the number \(digits) is out of range")
        }
        return number
    }
}
