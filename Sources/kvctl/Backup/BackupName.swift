/// The name of a file that `snapshot save --dir` wrote: `martlet-TIME-STORE-rREVISION.snap`, and
/// `.age` after that if it is encrypted.
struct BackupName: Equatable {
    /// UTC, as in `20260102T030405Z`.
    let time: String
    /// For a server that reports no store ID, such as etcd, the cluster ID.
    let storeID: UInt64
    /// The snapshot contains at least this revision.
    let revision: Int64
    let isEncrypted: Bool

    init(unixSeconds: Int, storeID: UInt64, revision: Int64, isEncrypted: Bool = false) {
        self.isEncrypted = isEncrypted
        time = TimeText.utc(unixSeconds, "%Y%m%dT%H%M%SZ")
        self.storeID = storeID
        self.revision = revision
    }

    /// Accepts only the exact spelling that `text` produces.
    init?(_ name: String) {
        let fields: [Substring] = name.prefix { $0 != "." }.split(separator: "-")
        guard fields.count == 4, let storeID = UInt64(fields[2], radix: 16),
            let revision = Int64(fields[3].dropFirst())
        else { return nil }
        let shape = String(fields[1].map { $0.isASCII && $0.isNumber ? "0" : $0 })
        time = String(fields[1])
        isEncrypted = name.hasSuffix(Age.suffix)
        self.storeID = storeID
        self.revision = revision
        guard shape == "00000000T000000Z", text == name else { return nil }
    }

    var text: String {
        "martlet-\(time)-\(String(storeID, radix: 16))-r\(revision).snap"
            + (isEncrypted ? Age.suffix : "")
    }

    /// The revision decides first, because clocks can be wrong.
    func isOlder(than other: BackupName) -> Bool { (revision, time) < (other.revision, other.time) }
}
