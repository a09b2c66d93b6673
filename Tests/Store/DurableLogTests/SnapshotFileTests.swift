import FoundationEssentials
import MartletDurableLog
import Testing

@Suite("Snapshot files")
struct SnapshotFileTests {
    let base = LogBase(index: 9, term: 2, chain: 77, configuration: [1, 2, 3, 4])
    let content: [[UInt8]] = [
        (0..<3_000).map { UInt8(truncatingIfNeeded: $0 / 7) }, [1], Array(repeating: 0, count: 200),
    ]

    func file() -> [UInt8] {
        var writer = SnapshotFileWriter()
        var bytes = writer.header(base: base, clusterID: 5)
        for piece in content { bytes += writer.frames(piece) }
        return bytes + writer.end()
    }

    func read(_ bytes: [UInt8], pieces: Int = .max) throws(SnapshotError) -> (LogBase?, [[UInt8]]) {
        var reader = SnapshotFileReader(clusterID: 5)
        var found: [[UInt8]] = []
        var offset = 0
        while offset < bytes.count {
            let end = min(bytes.count, offset + min(pieces, bytes.count))
            try reader.feed(Array(bytes[offset..<end])) { piece in found.append(piece) }
            offset = end
        }
        try reader.finish()
        return (reader.base, found)
    }

    @Test(
        "a snapshot file round-trips when read in pieces of any size",
        arguments: [1, 7, 500, Int.max])
    func roundTrip(pieces: Int) throws {
        let (readBase, found) = try read(file(), pieces: pieces)
        #expect(readBase == base)
        #expect(found == content)
    }

    @Test("content larger than a frame is split across several frames") func largeContent() throws {
        var writer = SnapshotFileWriter()
        // Tests are unoptimized, so a loop over these bytes would take a minute.
        var large: [UInt8] = []
        for block in 0..<33 << 10 {
            large += [UInt8](repeating: UInt8(block % 251), count: 1 << 10)
        }
        let bytes = writer.header(base: base, clusterID: 5) + writer.frames(large) + writer.end()
        let (_, found) = try read(bytes, pieces: 1 << 20)
        #expect(found.map(\.count) == [16 << 20, 16 << 20, 1 << 20])
        #expect(Data(found.reduce([], +)) == Data(large))
    }

    @Test(
        "a snapshot of another format version is rejected with that version",
        arguments: [1, 3] as [UInt8])
    func otherVersion(version: UInt8) {
        var bytes = file()
        bytes[8] = version
        // Without a matching checksum, the changed version is reported as damage.
        #expect(throws: SnapshotError.corrupt(offset: 0, reason: "a checksum does not match")) {
            try read(bytes)
        }
        let end = 48 + base.configuration.count
        withUnsafeBytes(of: CRC32C.checksum(bytes[..<end]).littleEndian) {
            bytes.replaceSubrange(end..<end + 4, with: $0)
        }
        #expect(throws: SnapshotError.unsupportedVersion(UInt32(version))) { try read(bytes) }
    }

    @Test("a flipped bit at any offset is detected")
    func flips() {
        let bytes = file()
        for offset in bytes.indices {
            var damaged = bytes
            damaged[offset] ^= 4
            #expect(throws: SnapshotError.self) { _ = try read(damaged) }
        }
    }

    @Test("truncation at any offset is detected")
    func truncations() {
        let bytes = file()
        for count in 1..<bytes.count {
            #expect(throws: SnapshotError.self) { _ = try read(Array(bytes[..<count])) }
        }
    }

    @Test("another cluster's snapshot is rejected")
    func foreign() {
        var reader = SnapshotFileReader(clusterID: 6)
        #expect(throws: SnapshotError.foreign(clusterID: 5)) {
            try reader.feed(file()) { _ in }
        }
    }
}
