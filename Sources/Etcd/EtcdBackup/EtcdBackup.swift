// EtcdBackup: reads snapshots of etcd 3.4 to 3.7, and writes them (`EtcdExport`).
//
// `etcdctl snapshot save` writes the member's bbolt database, followed by its SHA-256. Keys,
// leases, users and the other data each have a bucket.
//
// Guarantees
// - The reader takes one page at a time from a function that the caller supplies. For any input, it
//   either visits every page of the tree once or throws an error with the offset.
//
// Limitations
// - It handles no SHA-256. Pages have no checksums, so a flipped bit in a value goes
//   unnoticed unless the caller verifies it.
// - The reader returns users and roles undecoded, as the protobuf messages that etcd stores.

import EtcdWire
import MartletDurableLog

/// A put, deletion or lease in an etcd backup.
public enum EtcdBackupItem {
    /// A put of a key. Puts and deletions are visited in revision order; compacted ones are absent.
    case put(KeyValue)
    /// The deletion of a key.
    case deletion(key: ArraySlice<UInt8>)
    /// A lease with its granted TTL.
    case lease(id: Int64, seconds: Int64)
}

/// The metadata, users and roles that were collected while reading a backup.
public struct EtcdBackupSummary: Equatable, Sendable {
    /// The newest revision.
    public internal(set) var revision: Int64 = 1
    /// The hash that `etcdctl snapshot status` shows.
    public internal(set) var hash: UInt32 = 0
    /// The users, each an encoded `authpb.User`.
    public internal(set) var users: [[UInt8]] = []
    /// The roles, each an encoded `authpb.Role`.
    public internal(set) var roles: [[UInt8]] = []
    /// Whether authentication was enabled.
    public internal(set) var isAuthEnabled = false
}

/// Reads the files that `etcdctl snapshot save` writes.
public enum EtcdBackup {
    /// Returns whether the first bytes of a file contain bbolt's magic number.
    public static func hasMagicNumber(_ start: some Collection<UInt8>) -> Bool {
        let magic = start.dropFirst(BoltFile.Layout.pageHeaderBytes).prefix(4)
        return magic.reversed().reduce(0) { $0 << 8 | UInt32($1) } == BoltFile.Layout.magic
    }

    /// Reads a whole backup.
    ///
    /// - Parameters:
    ///   - byteCount: The size of the file without its trailing SHA-256.
    ///   - read: Reads a byte range of the file into a buffer, and resizes the buffer to match.
    ///   - take: Receives each item. Its slices are valid only during the call.
    public static func visit(
        byteCount: Int,
        read: @escaping (Int, Int, inout [UInt8]) throws(EtcdBackupError) -> Void,
        _ take: (EtcdBackupItem, _ offset: Int) throws(EtcdBackupError) -> Void
    ) throws(EtcdBackupError) -> EtcdBackupSummary {
        var file = try BoltFile(byteCount: byteCount, read: read)
        var summary = EtcdBackupSummary()
        var buckets: Set<String> = []
        try file.visitAll(
            bucket: { name in
                buckets.insert(String(decoding: name, as: UTF8.self))
                summary.hash = CRC32C.checksum(name, seed: summary.hash)
            }
        ) { (bucket, key, value, offset) throws(EtcdBackupError) in
            summary.hash = CRC32C.checksum(key, seed: summary.hash)
            summary.hash = CRC32C.checksum(value, seed: summary.hash)
            switch EtcdSchema.Bucket(rawValue: String(decoding: bucket, as: UTF8.self)) {
            case .key:
                let change = try RevisionKey(key, offset)
                summary.revision = max(summary.revision, change.revision)
                if let item = try change.item(value, offset) { try take(item, offset) }
            case .lease: try take(try lease(value, offset), offset)
            case .authUsers: summary.users.append([UInt8](value))
            case .authRoles: summary.roles.append([UInt8](value))
            case .auth:
                if key.elementsEqual(EtcdSchema.authEnabled.utf8) {
                    summary.isAuthEnabled = value.first == 1
                }
            case .meta:
                // A compaction may have removed the newest changes, if they were deletions.
                if EtcdSchema.compactions.contains(where: { key.elementsEqual($0.utf8) }) {
                    summary.revision = max(
                        summary.revision, try RevisionKey(value, offset).revision)
                }
            case nil: break
            }
        }
        guard buckets.contains(EtcdSchema.Bucket.key.rawValue) else { throw .notAnEtcdDatabase }
        return summary
    }

    /// Decodes a `leasepb.Lease`: ID, granted TTL, and remaining TTL at the last checkpoint.
    private static func lease(
        _ value: ArraySlice<UInt8>, _ offset: Int
    ) throws(EtcdBackupError) -> EtcdBackupItem {
        var id = Int64(0)
        var seconds = Int64(0)
        do throws(WireError) {
            var reader = WireReader(value)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: id = try reader.readInt64(tag)
                case 2: seconds = try reader.readInt64(tag)
                default: try reader.skip(tag)
                }
            }
        } catch {
            throw .damaged(offset: offset, reason: "a lease cannot be decoded")
        }
        return .lease(id: id, seconds: seconds)
    }
}

extension RevisionKey {
    /// Decodes the change's `mvccpb.KeyValue`. Returns nil for the empty value that `etcdutl`
    /// writes to bump the revision during a restore.
    fileprivate func item(
        _ value: ArraySlice<UInt8>, _ offset: Int
    ) throws(EtcdBackupError) -> EtcdBackupItem? {
        guard !value.isEmpty else { return nil }
        var pair = KeyValue(key: [], value: [], numbers: KeyValueNumbers())
        do throws(WireError) {
            var reader = WireReader(value)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: pair.key = try reader.readBytes(tag)
                case 2: pair.numbers.createRevision = try reader.readInt64(tag)
                case 3: pair.numbers.modRevision = try reader.readInt64(tag)
                case 4: pair.numbers.version = try reader.readInt64(tag)
                case 5: pair.value = try reader.readBytes(tag)
                case 6: pair.numbers.lease = try reader.readInt64(tag)
                default: try reader.skip(tag)
                }
            }
        } catch {
            throw .damaged(offset: offset, reason: "revision \(revision) cannot be decoded")
        }
        if isDeletion { return .deletion(key: pair.key) }
        guard pair.numbers.modRevision == revision else {
            throw .damaged(
                offset: offset,
                reason: "revision \(revision) has mod revision \(pair.numbers.modRevision)")
        }
        return .put(pair)
    }
}
