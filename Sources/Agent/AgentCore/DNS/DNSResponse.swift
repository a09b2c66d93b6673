/// The response to a DNS query.
package struct DNSResponse: Hashable, Sendable {
    /// The response code; the numbers are IANA's.
    package enum Code: UInt8, Sendable {
        case ok = 0
        case malformed = 1
        case serverFailure = 2
        case noSuchName = 3
        case notImplemented = 4
        case refused = 5
        /// BADVERS, whose upper bits go into the OPT record.
        case unsupportedVersion = 16
    }

    /// The response code.
    package var code: Code
    /// The answer section.
    package var records: [DNSRecord] = []
    /// The SOA record of a negative response.
    package var authority: [DNSRecord] = []
    /// The addresses of the hosts that `records` name.
    package var additionalRecords: [DNSRecord] = []

    /// A response without records.
    package init(_ code: Code = .ok) {
        self.code = code
    }

    /// A successful response. The records are grouped into RRsets.
    init(records: [DNSRecord], additionalRecords: [DNSRecord] = []) {
        code = .ok
        self.records = Array(DNSRecord.sets(of: records).joined())
        self.additionalRecords = Array(DNSRecord.sets(of: additionalRecords).joined())
    }

    /// Encodes the response in at most `maxBytes`.
    ///
    /// If the answer section does not fit, the message has as many records as do and is marked
    /// truncated, so that the client retries over TCP. Additional RRsets are omitted whole and
    /// without that mark (RFC 2181, section 9).
    package func message(to question: DNSRequest, maxBytes: Int) -> [UInt8] {
        var writer = DNSMessageWriter(question, code: code, maxBytes: maxBytes)
        let isComplete: Bool =
            records.allSatisfy { writer.append([$0], to: .answer) }
            && writer.append(authority, to: .authority)
        if isComplete {
            for set in DNSRecord.sets(of: additionalRecords) {
                guard writer.append(set, to: .additional) else { break }
            }
        }
        return writer.finish(isTruncated: !isComplete)
    }

    /// The message for a request whose question could not be read.
    ///
    /// - Parameter flags: the request's third byte, whose opcode and RD bit the response repeats.
    package static func errorMessage(_ code: Code, id: UInt16, flags: UInt8 = 0) -> [UInt8] {
        [UInt8(id >> 8), UInt8(id & 0xff), 0x80 | flags & 0x79, code.rawValue & 0x0f]
            + [UInt8](repeating: 0, count: 8)
    }
}
