import EtcdWire
import FoundationEssentials
import KVClient
import KVCore
import MartletChanges
import MartletClientCommand
import MartletSettings

/// The keys that a backup has under a prefix.
struct BackupPrefix {
    let name: String
    let prefix: DirectoryPrefix
    let pairs: [Etcd.KeyValue]
    let marks: SecretMarks

    /// Verifies and reads a snapshot, or the data directory of a stopped member. As in an
    /// export, the prefix `app` also selects the key `app`.
    init(_ path: String, _ identity: IdentityOption, under prefix: DirectoryPrefix) throws {
        let selectsAll: Bool = prefix.bytes.isEmpty
        if !selectsAll { try ImportOrigin.checkHasNoRollouts(prefix.bytes) }
        let view: StoreView =
            try BackupContents.ofStoppedMember(path, action: "import")
            ?? BackupContents.of(SnapshotFile(path, identity))
        let own: [UInt8]? = prefix.hasAddedSlash ? prefix.directoryKey : nil
        let ranges: [KeyRange] = (own.map { [.key($0)] } ?? []) + [.prefix(prefix.bytes)]
        name = path == "-" ? "the backup" : path
        self.prefix = prefix
        pairs = try ranges.flatMap { try Self.pairs(in: $0, of: view) }
            // The cluster's own keys describe instances and rollouts as they were then.
            .filter {
                !(selectsAll && $0.key.starts(with: ReservedKeys.start))
                    || $0.key.starts(with: ReservedKeys.secrets)
            }
        marks = SecretMarks(
            try Self.pairs(in: .prefix(ReservedKeys.secrets), of: view).map {
                .init(prefix: $0.key.dropFirst(ReservedKeys.secrets.count), text: $0.value)
            })
    }

    private static func pairs(in range: KeyRange, of view: StoreView) throws -> [Etcd.KeyValue] {
        let selection: Etcd.RangeRequest = .keys(range)
        var request = EtcdWire.RangeRequest()
        request.key = ArraySlice(selection.key)
        request.rangeEnd = ArraySlice(selection.rangeEnd)
        return try view.range(request).versions.map { version in
            var pair = Etcd.KeyValue()
            pair.key = Data(version.key)
            pair.value = Data(version.value)
            pair.lease = version.lease
            return pair
        }
    }
}
