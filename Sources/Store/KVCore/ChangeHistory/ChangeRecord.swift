import EtcdWire
import MartletByteCoding

/// One change of a key in the change history, with its author. It survives compaction.
public struct ChangeRecord: Sendable {
    /// The key that changed.
    public let key: [UInt8]
    /// The value; empty for a deletion.
    public let value: [UInt8]
    /// Revisions, version (0 for a deletion) and lease.
    public let numbers: KeyValueNumbers
    /// The author, time and reason.
    public let note: ChangeNote
    /// The revision of the replaced version, which may be a deletion. It is 0 if no earlier version
    /// is known, and −1 if intermediate changes were not retained.
    public let previousRevision: Int64
    /// The replaced key-value, unless it has its own record.
    public let before: KeyValue?

    /// Whether the key was deleted.
    public var isDeletion: Bool { numbers.version == 0 }

    /// The value of `previousRevision` if the changes before this one were not retained.
    public static let unknownRevision: Int64 = -1

    init(_ record: VersionStorage) {
        key = record.withKey(ChangeRecordKey.key)
        numbers = record.numbers
        guard let content = record.withValue({ try? Content($0) }) else {
            preconditionFailure(
                "a change history record is malformed although it was checked on load")
        }
        note = content.note
        previousRevision = content.previousRevision
        value = content.value
        before = content.before.map { [key] in
            KeyValue(key: key[...], value: $0.value[...], numbers: $0.numbers)
        }
    }

    /// The decoded value of a record.
    ///
    /// Layout: the previous revision i64; the replaced version's numbers as four i64 and its
    /// length-prefixed value, all 0 or empty if that version has its own record; the note; the new
    /// value.
    struct Content {
        var previousRevision: Int64
        var before: (numbers: KeyValueNumbers, value: [UInt8])?
        var note: ChangeNote
        var value: [UInt8] = []

        init(previousRevision: Int64, before: VersionStorage?, note: ChangeNote) {
            self.previousRevision = previousRevision
            self.note = note
            self.before = before.map { ($0.numbers, $0.withValue { [UInt8]($0) }) }
        }

        init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
            var reader = ByteReader(bytes)
            previousRevision = try reader.integer()
            let numbers = KeyValueNumbers(
                createRevision: try reader.integer(), modRevision: try reader.integer(),
                version: try reader.integer(), lease: try reader.integer())
            let value = [UInt8](try reader.lengthPrefixed())
            if numbers.version > 0 { before = (numbers, value) }
            note = try ChangeNote(&reader)
            self.value = [UInt8](try reader.bytes(reader.remaining))
        }

        func append(to bytes: inout [UInt8]) {
            bytes.append(littleEndian: previousRevision)
            let numbers = before?.numbers ?? KeyValueNumbers()
            for number in [
                numbers.createRevision, numbers.modRevision, numbers.version, numbers.lease,
            ] { bytes.append(littleEndian: number) }
            bytes.append(lengthPrefixed: before?.value ?? [])
            note.append(to: &bytes)
            bytes += value
        }
    }

    /// Creates the stored form of a change: a version whose key encodes the changed key and
    /// revision.
    static func record(of version: VersionStorage, _ content: Content) -> VersionStorage {
        var content = content
        content.value = version.withValue { [UInt8]($0) }
        return version.withKey { ChangeRecordKey.of($0, at: version.modRevision) }
            .withUnsafeBytes { make(at: $0, like: version, content) }
    }

    /// Returns a copy of `record` that embeds the version it replaced, whose own record is about to
    /// be removed. Returns nil if `replaced` is a deletion or not the direct predecessor.
    static func record(
        _ record: VersionStorage, replacing replaced: VersionStorage
    ) -> VersionStorage? {
        guard !replaced.isTombstone, var content = record.withValue({ try? Content($0) }),
            let old = replaced.withValue({ try? Content($0) }),
            content.previousRevision == replaced.modRevision
        else { return nil }
        content.before = (replaced.numbers, old.value)
        return record.withKey { make(at: $0, like: record, content) }
    }

    private static func make(
        at recordKey: UnsafeRawBufferPointer, like version: VersionStorage, _ content: Content
    ) -> VersionStorage {
        var value: [UInt8] = []
        content.append(to: &value)
        return value.withUnsafeBytes { value in
            VersionStorage.make(
                createRevision: version.createRevision, modRevision: version.modRevision,
                version: version.version, lease: version.lease, subRevision: 0, key: recordKey,
                value: value)
        }
    }
}

/// The encoding of record keys, which sorts changes by key and then newest first.
///
/// A record key has three parts: the key with each 0 byte followed by 255; the terminator 0, 1,
/// which no escaped key contains, so that no key is a prefix of another; and the complement of the
/// revision, big-endian.
enum ChangeRecordKey {
    private static let end: [UInt8] = [0, 1]

    static func escaped(_ key: UnsafeRawBufferPointer) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(key.count + 10)
        for byte in key {
            bytes.append(byte)
            if byte == 0 { bytes.append(255) }
        }
        return bytes
    }

    static func escaped(_ key: ArraySlice<UInt8>) -> [UInt8] { key.withUnsafeBytes(escaped) }

    /// Returns the prefix of all record keys of a key.
    static func prefix(_ key: UnsafeRawBufferPointer) -> [UInt8] { escaped(key) + end }

    static func of(_ key: UnsafeRawBufferPointer, at revision: Int64) -> [UInt8] {
        var bytes = prefix(key)
        withUnsafeBytes(of: (~UInt64(bitPattern: revision)).bigEndian) { bytes += $0 }
        return bytes
    }

    /// Strips the revision from a record key, leaving the prefix of all records of the same key.
    static func prefix(ofRecordKey recordKey: UnsafeRawBufferPointer) -> [UInt8] {
        Array(recordKey.dropLast(8))
    }

    /// Returns the range of record keys for a range of keys.
    static func range(_ range: KeyRange) -> KeyRange {
        let start = escaped(range.start)
        switch range.bound {
        case .single: return KeyRange(key: (start + end)[...], rangeEnd: (start + [0, 2])[...])
        case .unbounded: return KeyRange(key: start[...], rangeEnd: [0])
        case .before(let end): return KeyRange(key: start[...], rangeEnd: escaped(end)[...])
        }
    }

    /// Decodes the key from a record key. Invalid input yields arbitrary bytes.
    static func key(_ recordKey: UnsafeRawBufferPointer) -> [UInt8] {
        var key: [UInt8] = []
        var isBehindZero = false
        for byte in recordKey.dropLast(end.count + 8) {
            if !isBehindZero { key.append(byte) }
            isBehindZero = !isBehindZero && byte == 0
        }
        return key
    }
}
