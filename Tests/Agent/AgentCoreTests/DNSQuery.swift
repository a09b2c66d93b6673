@testable import MartletAgentCore

/// Builds queries in wire format.
enum DNSQuery {
    /// A query with ID 7 and the RD bit. With `bytes`, it ends in an OPT record of that size.
    static func message(_ name: String, _ kind: DNSRequest.Kind, bytes: UInt16? = nil) -> [UInt8] {
        var out: [UInt8] = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, bytes == nil ? 0 : 1]
        for label in name.split(separator: ".") {
            out += [UInt8(label.utf8.count)] + Array(label.utf8)
        }
        out += [0, 0, UInt8(kind.rawValue), 0, 1]
        if let bytes {
            out += [0, 0, 41, UInt8(bytes >> 8), UInt8(bytes & 0xff), 0, 0, 0, 0, 0, 0]
        }
        return out
    }
}
