import EtcdWire
import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@testable import EtcdBackup

/// The keys and leases that remain after replaying all changes of a backup.
private struct Content {
    var keys: [[UInt8]: KeyValue] = [:]
    var leases: [Int64: Int64] = [:]
    var summary = EtcdBackupSummary()

    init(_ bytes: [UInt8]) throws(EtcdBackupError) {
        var keys: [[UInt8]: KeyValue] = [:]
        var leases: [Int64: Int64] = [:]
        summary = try EtcdBackup.visit(
            byteCount: bytes.count,
            read: { (offset, byteCount, buffer) throws(EtcdBackupError) in
                guard offset + byteCount <= bytes.count else { throw .unreadable("beyond the end") }
                buffer = Array(bytes[offset..<offset + byteCount])
            }
        ) { item, _ in
            switch item {
            case .put(let pair): keys[Array(pair.key)] = pair
            case .deletion(let key): keys[Array(key)] = nil
            case .lease(let id, let seconds): leases[id] = seconds
            }
        }
        (self.keys, self.leases) = (keys, leases)
    }
}

@Suite("Reading etcd backups", .needs(.xz))
struct EtcdBackupTests {
    /// Snapshots saved by `etcdctl snapshot save` of etcd 3.5.1 and 3.6.14. The JSON next to each
    /// lists what that version's own restore produced.
    private static let samples: [String: Data] = {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("etcd-samples-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: folder) }
        try? FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let archive = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("Samples.tar.xz")
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["tar", "-x", "-f", archive.path, "-C", folder.path]
        try? process.run()
        process.waitUntilExit()
        return ["3.5.db", "3.5.json", "3.6.db", "3.6.json"].reduce(into: [:]) { all, name in
            all[name] = try? Data(contentsOf: folder.appendingPathComponent(name))
        }
    }()

    private struct Expected: Decodable {
        struct Key: Decodable {
            var key: Data
            var value: Data
            var createRevision: Int64
            var modRevision: Int64
            var version: Int64
            var lease: Int64
        }
        struct Lease: Decodable {
            var id: Int64
            var grantedTtl: Int64
        }
        struct Status: Decodable {
            var hash: UInt32
        }
        var revision: Int64
        var keys: [Key]
        var leases: [Lease]
        var snapshotStatus: Status
        var users: [String: [String]]
    }

    @Test("a sample backup yields the same data as etcd's own restore", arguments: ["3.5", "3.6"])
    func samples(version: String) throws {
        let bytes = [UInt8](try #require(Self.samples["\(version).db"]))
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let expected = try decoder.decode(
            Expected.self, from: try #require(Self.samples["\(version).json"]))
        let content = try Content(bytes.dropLast(32))
        #expect(content.keys.count == expected.keys.count)
        for key in expected.keys {
            let found = try #require(content.keys[[UInt8](key.key)])
            #expect(found.value.elementsEqual(key.value))
            let numbers = KeyValueNumbers(
                createRevision: key.createRevision, modRevision: key.modRevision,
                version: key.version, lease: key.lease)
            #expect(found.numbers == numbers)
        }
        #expect(
            content.leases
                == Dictionary(uniqueKeysWithValues: expected.leases.map { ($0.id, $0.grantedTtl) })
        )
        #expect(content.summary.revision == expected.revision)
        #expect(content.summary.hash == expected.snapshotStatus.hash)
        #expect(content.summary.users.count == expected.users.count)
        #expect(content.summary.isAuthEnabled)
    }

    @Test(
        "a truncated backup is reported with its actual and expected size",
        arguments: [4_096, 150_000, 249_855])
    func cut(byteCount: Int) throws {
        let bytes = [UInt8](try #require(Self.samples["3.5.db"]))
        #expect(throws: EtcdBackupError.truncated(byteCount: byteCount, expected: 249_856)) {
            _ = try Content(Array(bytes.prefix(byteCount)))
        }
    }

    @Test(
        "a backup is read with no free list, an empty one or a filled one", arguments: [nil, 0, 5])
    func shapes(freePages: Int?) throws {
        let content = try Content(BoltImage.backup(freePages: freePages))
        #expect(
            Set(content.keys.keys) == Set(["a", "big", "leased", "stray"].map { Array($0.utf8) }))
        #expect(content.keys[Array("a".utf8)]?.value == [3])
        #expect(content.keys[Array("big".utf8)]?.value.count == 1_500)
        #expect(content.leases == [9: 60])
        // The newest change was a deletion that a compaction removed.
        #expect(content.summary.revision == 9)
    }

    @Test("one valid meta page is enough, and a backup without any is rejected")
    func metaPages() throws {
        let whole = BoltImage.backup()
        for damaged in 0...1 {
            var bytes = whole
            bytes[damaged * BoltImage.pageBytes + 40] ^= 1
            #expect(try Content(bytes).summary == Content(whole).summary)
        }
        var bytes = whole
        for page in 0...1 { bytes[page * BoltImage.pageBytes + 40] ^= 1 }
        let error = EtcdBackupError.damaged(
            offset: 0, reason: "a meta page does not match its checksum")
        #expect(throws: error) { try Content(bytes) }
    }

    /// An integer that overwrites the bytes at an offset of a page.
    struct Change: Sendable {
        let page: Int
        let offset: Int
        let number: UInt64
        let byteCount: Int

        init(_ page: Int, _ offset: Int, _ number: UInt64, byteCount: Int = 8) {
            (self.page, self.offset, self.number, self.byteCount) = (
                page, offset, number, byteCount
            )
        }

        func make(in bytes: inout [UInt8]) {
            for index in 0..<byteCount {
                bytes[page * BoltImage.pageBytes + offset + index] = UInt8(
                    truncatingIfNeeded: number >> (8 * UInt64(index)))
            }
        }
    }

    /// Page 4 is the first leaf of the keys, with overflow pages 5 to 7, and page 10 is their
    /// branch.
    @Test(
        "a damaged backup's error names the cause and the offset",
        arguments: [
            (Change(10, 16 + 8, 999), "page 999 of"), (Change(10, 16 + 8, 10), "is used twice"),
            (Change(10, 16 + 8, 8), "is used twice"), (Change(10, 16 + 8, 1), "page 1 of"),
            (Change(10, 10, 500, byteCount: 2), "page 95 of"),
            (Change(10, 8, 4, byteCount: 2), "not a valid tree node"),
            (Change(10, 0, 3), "page 10 has a wrong page ID"),
            (Change(10, 12, 70_000, byteCount: 4), "extends beyond the last page"),
            (Change(4, 16 + 4, 60_000, byteCount: 4), "extends beyond its page"),
            (Change(4, 16 + 12, 1 << 31, byteCount: 4), "extends beyond its page"),
            (Change(4, 16, 1, byteCount: 4), "unexpected nested bucket"),
        ])
    func damage(change: Change, text: String) throws {
        var bytes = BoltImage.backup()
        change.make(in: &bytes)
        do {
            _ = try Content(bytes)
            Issue.record("the damage was not detected")
        } catch {
            #expect("\(error)".contains(text) && "\(error)".contains("at byte"), "\(error)")
        }
    }

    @Test("a backup that uses a free page is rejected")
    func freePage() throws {
        var bytes = BoltImage.backup(freePages: 2)
        // Change the free list's first entry to the used page that follows the free ones.
        Change(2, 16, 5).make(in: &bytes)
        #expect(throws: EtcdBackupError.self) { try Content(bytes) }
    }

    @Test("a file that is not an etcd database is rejected")
    func foreign() {
        #expect(throws: EtcdBackupError.notAnEtcdDatabase) {
            try Content(BoltImage.bytes([("something", [([1], [2])])]))
        }
        #expect(throws: EtcdBackupError.notAnEtcdDatabase) {
            try Content([UInt8](repeating: 1, count: 9_000))
        }
    }
}
