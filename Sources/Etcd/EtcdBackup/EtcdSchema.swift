/// The names under which etcd stores its data in bbolt. Integers in keys and values are big-endian.
enum EtcdSchema {
    enum Bucket: String {
        case key, lease, auth, authUsers, authRoles, meta
    }

    /// The keys of the `meta` bucket whose value is a `RevisionKey`.
    static let compactions: [String] = ["scheduledCompactRev", "finishedCompactRev"]
    /// The keys of the `auth` bucket.
    static let authEnabled: String = "authEnabled"
    static let authRevision: String = "authRevision"
}

/// A key of etcd's `key` bucket: revision u64, "_", sub-revision u64, and a trailing "t" for a
/// deletion.
struct RevisionKey {
    private static let putByteCount: Int = 17
    private static let deletionMark = UInt8(ascii: "t")

    let revision: Int64
    let isDeletion: Bool

    var byteCount: Int { Self.putByteCount + (isDeletion ? 1 : 0) }

    func append(subRevision: Int64, to out: inout [UInt8]) {
        out.append(bigEndian: revision)
        out.append(UInt8(ascii: "_"))
        out.append(bigEndian: subRevision)
        if isDeletion { out.append(Self.deletionMark) }
    }
}

extension RevisionKey {
    init(_ name: ArraySlice<UInt8>, _ offset: Int) throws(EtcdBackupError) {
        let number: UInt64 = name.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        isDeletion = name.count == Self.putByteCount + 1 && name.last == Self.deletionMark
        guard isDeletion || name.count == Self.putByteCount, let revision = Int64(exactly: number)
        else { throw .damaged(offset: offset, reason: "a revision cannot be decoded") }
        self.revision = revision
    }
}

extension [UInt8] {
    mutating func append(bigEndian value: Int64) {
        Swift.withUnsafeBytes(of: value.bigEndian) { append(contentsOf: $0) }
    }
}
