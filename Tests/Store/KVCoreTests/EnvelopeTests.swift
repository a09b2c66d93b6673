import Testing

@testable import KVCore

@Suite("The entry envelope")
struct EnvelopeTests {
    private let origin = Origin(member: 0x0102_0304_0506_0708, boot: 9, sequence: .max)

    @Test("an envelope round-trips, and its bytes match the documented format")
    func roundTrip() throws {
        let bytes = Envelope.encode(
            kind: .txn, origin: origin, authRevision: 7, user: "root".raw, body: [1, 2, 3])
        #expect(bytes.count == 38 + 4 + 3)
        #expect(bytes.prefix(12) == [1, 3, 0, 0, 8, 7, 6, 5, 4, 3, 2, 1])
        let envelope = try Envelope(decoding: bytes)
        #expect(envelope.kind == .txn)
        #expect(envelope.flags == 0)
        #expect(envelope.origin == origin)
        #expect(envelope.authRevision == 7)
        #expect(envelope.user == "root".raw)
        #expect(envelope.body == [1, 2, 3])
        #expect(envelope.time == 0)
        #expect(envelope.extras.isEmpty)
    }

    @Test("version 2 has a timestamp that the leader sets, and preserves unknown extras")
    func timed() throws {
        var bytes = Envelope.encode(
            kind: .put, origin: origin, time: 0, user: "root".raw, extras: [9, 1, 0, 7],
            body: [1, 2, 3])
        #expect(bytes.count == 48 + 4 + 4 + 3)
        Envelope.stamp(&bytes, time: 0x1122)
        #expect(bytes[38..<48] == [0x22, 0x11, 0, 0, 0, 0, 0, 0, 4, 0])
        let envelope = try Envelope(decoding: bytes)
        #expect(envelope.time == 0x1122)
        #expect(envelope.origin == origin)
        #expect(envelope.user == "root".raw)
        #expect(envelope.extras == [9, 1, 0, 7])
        #expect(envelope.body == [1, 2, 3])
        for count in 0..<(bytes.count - 3) {
            #expect(throws: EnvelopeError.truncated) { try Envelope(decoding: bytes[..<count]) }
        }
        var plain = Envelope.encode(
            kind: .put, origin: origin, body: Array(repeating: 7, count: 20))
        let before = plain
        Envelope.stamp(&plain, time: 5)
        #expect(plain == before)
    }

    @Test("an envelope is decoded from a slice with a non-zero start index")
    func slice() throws {
        let bytes = Envelope.encode(kind: .put, origin: origin, body: [5])
        let envelope = try Envelope(decoding: ([9, 9, 9] + bytes)[3...])
        #expect(envelope.origin == origin)
        #expect(envelope.body == [5])
    }

    @Test("every truncation of the header is an error")
    func truncated() {
        let bytes = Envelope.encode(kind: .put, origin: origin, user: "alice".raw, body: [])
        for count in 0..<bytes.count {
            #expect(throws: EnvelopeError.truncated) {
                try Envelope(decoding: bytes[..<count])
            }
        }
    }

    @Test("unknown versions, kinds and flags are errors")
    func unknown() {
        var bytes = Envelope.encode(kind: .put, origin: origin, body: [1])
        bytes[0] = 3
        #expect(throws: EnvelopeError.unknownFormatVersion(3)) { try Envelope(decoding: bytes) }
        bytes[0] = 1
        for kind: UInt8 in [UInt8(EntryKind.allCases.count), 255] {
            bytes[1] = kind
            #expect(throws: EnvelopeError.unknownKind(kind)) { try Envelope(decoding: bytes) }
        }
        bytes[1] = 1
        bytes[3] = 1
        #expect(throws: EnvelopeError.unknownFlags(256)) { try Envelope(decoding: bytes) }
    }
}
