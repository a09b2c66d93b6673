import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// The keys that `import --prune` deletes: those under the prefix that have no file.
struct PrunePlan {
    /// Why a key without a file is not deleted.
    private enum Exemption: String, CaseIterable {
        case leased = "attached to a lease"
        case reserved = "reserved for the cluster"
        case skipped = "whose file is skipped"
    }

    private static let pageKeys: Int64 = 5_000
    /// Up to this many deletions are ordinary, even if they are most of the keys.
    private static let ordinaryDeletions: Int = 10

    private let prefix: DirectoryPrefix
    /// Without their values.
    private(set) var stale: [Etcd.KeyValue] = []
    /// The number of stored keys that have a file.
    private var matchedCount: Int = 0
    private var exempt: [Exemption: (count: Int, example: Data)] = [:]

    init(_ tree: FileTree, _ prefix: DirectoryPrefix, _ client: KVClient) async throws {
        self.prefix = prefix
        let wanted: Set<[UInt8]> = Set(tree.files.compactMap { prefix.key(ofPath: $0.path) })
        var scan = RangeScan(
            client, KeyDirectory.keys(prefix.bytes, pageKeys: Self.pageKeys))
        while let page = try await scan.next() {
            for pair in page {
                if wanted.contains([UInt8](pair.key)) {
                    matchedCount += 1
                } else if let reason = exemption(of: pair, tree) {
                    exempt[reason, default: (0, pair.key)].count += 1
                } else {
                    stale.append(pair)
                }
            }
        }
    }

    private func exemption(of pair: Etcd.KeyValue, _ tree: FileTree) -> Exemption? {
        if pair.key.starts(with: ReservedKeys.start) { return .reserved }
        if pair.lease != 0 { return .leased }
        let relative: [UInt8] = Array(pair.key.dropFirst(prefix.bytes.count))
        return tree.skips(KeyPathMapping.path(ofKey: relative)) ? .skipped : nil
    }

    /// Names the keys that stay although they have no file.
    func noteExemptions(_ printer: Printer) {
        for reason in Exemption.allCases {
            guard let (count, example) = exempt[reason] else { continue }
            Output.note(
                "kvctl: --prune keeps \(Words.count(count, "key")) \(reason.rawValue): "
                    + printer.cell(example) + (count > 1 ? " and \(count - 1) more" : ""))
        }
    }

    /// Fails if the deletions suggest a wrong directory or prefix.
    func checkPlausible(directory: String) throws(CommandFailure) {
        guard !stale.isEmpty else { return }
        let name: String = String(rawBytes: prefix.bytes).shellQuoted
        let risk: String
        if prefix.directoryKey == nil {
            risk = "the prefix \(name) names no directory, so it can match unrelated keys"
        } else if matchedCount == 0 {
            risk = "no key under \(name) has a file in \(directory)"
        } else if stale.count > max(matchedCount, Self.ordinaryDeletions) {
            risk = "most keys under \(name) have no file in \(directory)"
        } else {
            return
        }
        throw CommandFailure(
            "\(risk). Nothing was written; check the directory and --prefix, or add --force to "
                + "delete \(Words.count(stale.count, "key"))")
    }
}
