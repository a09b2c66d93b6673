/// A parsed DNS query (RFC 1035, section 4).
package struct DNSRequest: Hashable, Sendable {
    /// The query type; the numbers are IANA's.
    package enum Kind: UInt16, Sendable {
        case a = 1
        case ns = 2
        case cname = 5
        case soa = 6
        case ptr = 12
        case mx = 15
        case txt = 16
        case aaaa = 28
        case srv = 33
        case ixfr = 251
        case axfr = 252
        case any = 255
    }

    /// Why a message is not a usable query.
    package enum ParseError: Error, Hashable, Sendable {
        /// The message is too short to respond to, or is itself a response.
        case noQuestion
        /// The message is invalid. The ID is for the FORMERR response.
        case malformed(id: UInt16)
        /// The opcode is not that of a standard query.
        case notImplemented(id: UInt16)
    }

    private static let headerBytes = 12
    static let optionKind: UInt16 = 41
    static let internetClass: UInt16 = 1
    private static let anyClass: UInt16 = 255
    /// The maximum size of a UDP response to a client without EDNS.
    package static let defaultUDPBytes = 512

    /// The message ID, which the response repeats.
    package let id: UInt16
    /// The labels of the name, in lower case.
    package let labels: [String]
    /// The name in wire format and its original case, which the response repeats.
    package let name: [UInt8]
    /// Nil for a record type that the agent does not serve.
    package let kind: Kind?
    /// The numeric query type.
    package let kindNumber: UInt16
    /// The RD (recursion desired) bit.
    package let wantsRecursion: Bool
    /// The maximum size of a response that the client accepts.
    package var maxResponseBytes = defaultUDPBytes
    /// Whether the query has an EDNS OPT record (RFC 6891).
    package var hasEDNS = false
    /// The client's EDNS version.
    private(set) var ednsVersion: UInt8 = 0
    /// The DO bit, which the response repeats (RFC 3225, section 3).
    private(set) var acceptsDNSSEC: Bool = false
    /// The CD bit, which the response repeats (RFC 4035, section 3.1.6).
    let disablesChecking: Bool
    let classNumber: UInt16

    var isInternetClass: Bool { classNumber == Self.internetClass || classNumber == Self.anyClass }

    /// Parses a message.
    package init(_ message: [UInt8]) throws(ParseError) {
        guard message.count >= Self.headerBytes, message[2] & 0x80 == 0 else { throw .noQuestion }
        func number(_ offset: Int) -> UInt16 {
            UInt16(message[offset]) << 8 | UInt16(message[offset + 1])
        }
        let id = number(0)
        guard message[2] & 0x78 == 0 else { throw .notImplemented(id: id) }
        guard number(4) == 1, number(6) == 0 else { throw .malformed(id: id) }
        var offset = Self.headerBytes
        var labels: [String] = []
        while true {
            // A compression pointer (192 and above) is invalid here, because no name precedes the
            // first.
            guard offset < message.count, message[offset] < 64 else { throw .malformed(id: id) }
            let length = Int(message[offset])
            guard offset + length < message.count, offset + length < Self.headerBytes + 255 else {
                throw .malformed(id: id)
            }
            offset += 1
            if length == 0 { break }
            labels.append(
                String(decoding: message[offset..<offset + length], as: UTF8.self).lowercased())
            offset += length
        }
        guard offset + 4 <= message.count else { throw .malformed(id: id) }
        self.id = id
        self.labels = labels
        name = Array(message[Self.headerBytes..<offset])
        kindNumber = number(offset)
        kind = Kind(rawValue: kindNumber)
        wantsRecursion = message[2] & 1 != 0
        disablesChecking = message[3] & 0x10 != 0
        classNumber = number(offset + 2)
        offset += 4
        // The OPT record may be anywhere in the additional section (RFC 6891, section 6.1.1).
        let authorityCount = Int(number(8))
        for index in 0..<authorityCount + Int(number(10)) {
            guard let fields = Self.end(ofNameAt: offset, in: message), fields + 10 <= message.count
            else { throw .malformed(id: id) }
            if number(fields) == Self.optionKind {
                guard !hasEDNS, index >= authorityCount, message[offset] == 0 else {
                    throw .malformed(id: id)
                }
                hasEDNS = true
                maxResponseBytes = max(Int(number(fields + 2)), Self.defaultUDPBytes)
                ednsVersion = message[fields + 5]
                acceptsDNSSEC = message[fields + 6] & 0x80 != 0
            }
            offset = fields + 10 + Int(number(fields + 8))
            guard offset <= message.count else { throw .malformed(id: id) }
        }
    }

    /// The offset after a name, which ends with the root label or a compression pointer.
    private static func end(ofNameAt start: Int, in message: [UInt8]) -> Int? {
        var offset: Int = start
        while offset < message.count {
            switch message[offset] {
            case 0: return offset + 1
            case 1..<64: offset += 1 + Int(message[offset])
            case 192...: return offset + 2
            default: return nil
            }
        }
        return nil
    }
}
