/// Encodes one response with name compression (RFC 1035, section 4.1).
struct DNSMessageWriter {
    /// The sections, in order. The raw value is the offset of the section's count in the header.
    enum Section: Int {
        case answer = 6
        case authority = 8
        case additional = 10
    }

    private static let optionBytes: Int = 11
    /// The size of the queries that this server accepts over UDP.
    private static let advertisedBytes: UInt16 = 1_232
    private static let maxPointerOffset: Int = 0x3fff
    private static let maxStringBytes: Int = 255

    private let question: DNSRequest
    private let code: DNSResponse.Code
    /// The size limit without the OPT record, which is written last.
    private let maxBytes: Int
    private var bytes: [UInt8] = []
    /// Where each name and each of its suffixes was written, by its wire form in lower case.
    private var offsets: [[UInt8]: Int] = [:]

    /// Writes the header and the question.
    init(_ question: DNSRequest, code: DNSResponse.Code, maxBytes: Int) {
        self.question = question
        self.code = code
        self.maxBytes = maxBytes - (question.hasEDNS ? Self.optionBytes : 0)
        let isAuthoritative: Bool = code == .ok || code == .noSuchName
        append(question.id)
        let authoritativeBit: UInt8 = isAuthoritative ? 0x04 : 0
        let recursionBit: UInt8 = question.wantsRecursion ? 0x01 : 0
        bytes.append(0x80 | authoritativeBit | recursionBit)
        bytes.append((question.disablesChecking ? 0x10 : 0) | code.rawValue & 0x0f)
        bytes += [0, 1, 0, 0, 0, 0, 0, 0]
        append(wireName: question.name, isCompressed: false)
        append(question.kindNumber)
        append(question.classNumber)
    }

    /// Appends all of the records, or none if they do not fit. After that, only `finish` may be
    /// called, because `offsets` may refer to removed names.
    mutating func append(_ records: [DNSRecord], to section: Section) -> Bool {
        let size: Int = bytes.count
        for record in records {
            append(record)
            guard bytes.count <= maxBytes else {
                bytes.removeLast(bytes.count - size)
                return false
            }
        }
        count(records.count, in: section)
        return true
    }

    /// Appends the OPT record if the query had one (RFC 6891, section 6.1), and returns the
    /// message.
    mutating func finish(isTruncated: Bool) -> [UInt8] {
        if isTruncated { bytes[2] |= 0x02 }
        guard question.hasEDNS else { return bytes }
        bytes.append(0)
        append(DNSRequest.optionKind)
        append(Self.advertisedBytes)
        bytes += [code.rawValue >> 4, 0, question.acceptsDNSSEC ? 0x80 : 0, 0, 0, 0]
        count(1, in: .additional)
        return bytes
    }

    private mutating func count(_ added: Int, in section: Section) {
        let offset: Int = section.rawValue
        overwrite(at: offset, with: (Int(bytes[offset]) << 8 | Int(bytes[offset + 1])) + added)
    }

    private mutating func overwrite(at offset: Int, with number: Int) {
        bytes[offset] = UInt8(truncatingIfNeeded: number >> 8)
        bytes[offset + 1] = UInt8(truncatingIfNeeded: number)
    }

    private mutating func append(_ record: DNSRecord) {
        if let labels = record.labels { append(name: labels) } else { bytes += [0xc0, 12] }
        append(record.kind.rawValue)
        append(DNSRequest.internetClass)
        append(record.seconds)
        bytes += [0, 0]
        let start: Int = bytes.count
        switch record.content {
        case .address(let address): bytes += address
        case .alias(let name), .nameServer(let name), .pointer(let name): append(name: name)
        case .server(let priority, let weight, let port, let target):
            for number in [priority, weight, port] { append(number) }
            // RFC 2782 forbids compressing the target.
            append(name: target, isCompressed: false)
        case .mail(let preference, let host):
            append(preference)
            append(name: host)
        case .text(let texts):
            for text in texts { append(text: text) }
        case .authority(let zone, let seconds):
            append(name: ["ns"] + zone)
            append(name: ["hostmaster"] + zone)
            for number: UInt32 in [1, 3_600, 600, 86_400, seconds] { append(number) }
        }
        // Data too long for this field exceeds `maxBytes` as well, and is removed again.
        overwrite(at: start - 2, with: bytes.count - start)
    }

    /// Splits a long TXT value into several strings, which clients join (RFC 7208, section 3.3).
    private mutating func append(text: String) {
        var rest: ArraySlice<UInt8> = ArraySlice(text.utf8)
        repeat {
            let piece: ArraySlice<UInt8> = rest.prefix(Self.maxStringBytes)
            bytes.append(UInt8(piece.count))
            bytes += piece
            rest = rest.dropFirst(piece.count)
        } while !rest.isEmpty
    }

    private mutating func append(name labels: [String], isCompressed: Bool = true) {
        var wire: [UInt8] = []
        for label in labels {
            let text: [UInt8] = Array(label.utf8.prefix(63))
            wire.append(UInt8(text.count))
            wire += text
        }
        append(wireName: wire + [0], isCompressed: isCompressed)
    }

    private mutating func append(wireName name: [UInt8], isCompressed: Bool) {
        // Length bytes are below 64, so they are never taken for capital letters.
        let folded: [UInt8] = name.map { (0x41...0x5a).contains($0) ? $0 | 0x20 : $0 }
        var start: Int = 0
        while name[start] != 0 {
            let suffix: [UInt8] = Array(folded[start...])
            if let offset = offsets[suffix] {
                if isCompressed { return append(UInt16(0xc000 | offset)) }
            } else if bytes.count <= Self.maxPointerOffset {
                offsets[suffix] = bytes.count
            }
            let end: Int = start + 1 + Int(name[start])
            bytes += name[start..<end]
            start = end
        }
        bytes.append(0)
    }

    private mutating func append(_ number: some FixedWidthInteger) {
        withUnsafeBytes(of: number.bigEndian) { bytes += $0 }
    }
}
