import EtcdWire
import KVCore
import Testing

@testable import EtcdBackup

/// Checks the writer with the reader. `etcd_api/round_trip.py` checks it with etcd.
@Suite("Writing etcd snapshots")
struct EtcdExportTests {
    private static let pageBytes: Int = BoltTree.pageBytes

    private func encode(_ pairs: [(key: [UInt8], value: [UInt8])], chunkBytes: Int = 1) -> [UInt8] {
        var writer: BoltWriter = BoltWriter(buckets: [("bucket", BoltPairs(pairs))])
        var file: [UInt8] = []
        while let chunk = writer.next(minimumBytes: chunkBytes) { file += chunk }
        #expect(file.count == writer.byteCount)
        return file
    }

    private func reader(_ file: [UInt8]) -> BoltFile.Read {
        { offset, byteCount, buffer in buffer = Array(file[offset..<offset + byteCount]) }
    }

    private func key(_ number: Int, byteCount: Int = 8) -> [UInt8] {
        var key: [UInt8] = [UInt8](repeating: 0, count: byteCount - 8)
        key.append(bigEndian: Int64(number))
        return key
    }

    /// Checks what bbolt relies on and the reader does not: each branch has two children, each of
    /// its keys is its child's first, and the nodes cover the file. Returns the number of branches.
    private func checkPages(_ file: [UInt8]) -> Int {
        func number(_ offset: Int, _ byteCount: Int) -> Int {
            file[offset..<offset + byteCount].reversed().reduce(0) { $0 << 8 | Int($1) }
        }
        func key(ofElement element: Int, isBranch: Bool) -> ArraySlice<UInt8> {
            let fields: Int = element + (isBranch ? 0 : 4)
            return file[(element + number(fields, 4))...].prefix(number(fields + 4, 4))
        }
        var (offset, branchCount): (Int, Int) = (0, 0)
        while offset < file.count {
            #expect(number(offset, 8) == offset / Self.pageBytes)
            if number(offset + 8, 2) == BoltFile.Layout.branchFlag {
                branchCount += 1
                #expect(number(offset + 10, 2) >= 2)
                for index in 0..<number(offset + 10, 2) {
                    let element: Int = offset + 16 + 16 * index
                    let child: Int = number(element + 8, 8) * Self.pageBytes
                    let isBranch: Bool = number(child + 8, 2) == BoltFile.Layout.branchFlag
                    #expect(
                        key(ofElement: element, isBranch: true)
                            == key(ofElement: child + 16, isBranch: isBranch))
                }
            }
            offset += (number(offset + 12, 4) + 1) * Self.pageBytes
        }
        #expect(offset == file.count)
        return branchCount
    }

    @Test("trees of every shape are well formed and read back")
    func shapes() throws {
        var mostBranches: Int = 0
        // Four of these keys fill a page, so the counts cover each remainder on three levels.
        for count in 0...70 {
            let pairs: [(key: [UInt8], value: [UInt8])] = (0..<count).map {
                (key($0, byteCount: 1_000), [UInt8](repeating: 7, count: $0 == 40 ? 9_000 : $0 % 2))
            }
            let file: [UInt8] = encode(pairs)
            #expect(file == encode(pairs, chunkBytes: 1 << 20))
            mostBranches = max(mostBranches, checkPages(file))
            var bolt: BoltFile = try BoltFile(byteCount: file.count, read: reader(file))
            var found: [[UInt8]] = []
            try bolt.visitAll(bucket: { found.append($0) }) { _, key, value, _ in
                found += [Array(key), Array(value)]
            }
            #expect(found == [Array("bucket".utf8)] + pairs.flatMap { [$0.key, $0.value] })
        }
        #expect(mostBranches > 5)
    }

    @Test("no value size wastes much of the file", arguments: [100, 1_400, 2_100, 4_100, 8_200])
    func density(valueBytes: Int) {
        let count: Int = 1_000_000 / valueBytes
        let value: [UInt8] = [UInt8](repeating: 1, count: valueBytes)
        let file: [UInt8] = encode((0..<count).map { (key($0), value) })
        #expect(file.count < count * (16 + 8 + valueBytes) * 5 / 4)
    }

    @Test("keys that share a revision, leases of either sign and the revision are exported")
    func store() throws {
        func pair(_ key: String, revision: Int64, lease: Int64 = 0) -> KeyValue {
            KeyValue(
                key: Array(key.utf8)[...], value: lease == 0 ? [] : [1],
                numbers: KeyValueNumbers(
                    createRevision: 2, modRevision: revision, version: 2, lease: lease))
        }
        let pairs: [KeyValue] = [
            pair("d", revision: 3), pair("b", revision: 300, lease: -5),
            pair("c", revision: 300, lease: 256), pair("a", revision: 301),
        ]
        var source: StoreImport = StoreImport()
        for id: Int64 in [-5, 256, 1] { try source.add(LeaseInfo(id: id, grantedSeconds: 60)) }
        for pair in pairs { try source.put(pair) }
        let view: StoreView = try source.restored(
            from: 301, bumpingRevisionBy: 1_000,
            membership: MembershipRecord(
                members: [.init(id: 1, peerURLs: ["http://a:1"], role: .voter)], removedIDs: [])
        ).view

        var export: EtcdExport = EtcdExport(view)
        var file: [UInt8] = []
        while let chunk = export.next() { file += chunk }
        var (found, leases): ([KeyValue], [Int64]) = ([], [])
        let summary: EtcdBackupSummary = try EtcdBackup.visit(
            byteCount: file.count, read: reader(file)
        ) { item, _ in
            switch item {
            case .put(let pair): found.append(pair)
            case .lease(let id, let seconds): leases += [id, seconds]
            case .deletion: break
            }
        }
        #expect(found == pairs)
        #expect(leases == [1, 60, 256, 60, -5, 60])
        #expect(summary.revision == 1_301 && !summary.isAuthEnabled)
    }
}
