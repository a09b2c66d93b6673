import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// The keys that `import --prune` deletes: those under the prefix that the source lacks.
struct PrunePlan {
    /// Why such a key is not deleted.
    private enum Exemption: CaseIterable {
        case leased
        case reserved
        case skipped
    }

    private static let pageKeys: Int64 = 5_000
    /// Up to this many deletions are ordinary, even if they are most of the keys.
    private static let ordinaryDeletions: Int = 10

    private let prefix: DirectoryPrefix
    private let wording: ImportSource.Wording
    /// Without their values.
    private(set) var stale: [Etcd.KeyValue] = []
    /// The number of stored keys that the source has too.
    private var matchedCount: Int = 0
    private var exempt: [Exemption: (count: Int, example: Data)] = [:]

    init(_ source: ImportSource, _ client: KVClient) async throws {
        prefix = source.destination
        wording = source.wording
        let wanted: Set<[UInt8]> = Set(source.entries.map(\.key))
        var scan = RangeScan(
            client, KeyDirectory.keys(prefix.bytes, pageKeys: Self.pageKeys))
        while let page = try await scan.next() {
            for pair in page {
                if wanted.contains([UInt8](pair.key)) {
                    matchedCount += 1
                } else if let reason = Self.exemption(of: pair, source) {
                    exempt[reason, default: (0, pair.key)].count += 1
                } else {
                    stale.append(pair)
                }
            }
        }
    }

    /// Whether a key that exists would be deleted, unless it has a lease or the source has it.
    static func covers(_ key: Data, _ source: ImportSource) -> Bool {
        var pair = Etcd.KeyValue()
        pair.key = key
        return key.starts(with: source.destination.bytes) && exemption(of: pair, source) == nil
    }

    private static func exemption(of pair: Etcd.KeyValue, _ source: ImportSource) -> Exemption? {
        if pair.key.starts(with: ReservedKeys.start) { return .reserved }
        if pair.lease != 0 { return .leased }
        let relative: [UInt8] = Array(pair.key.dropFirst(source.destination.bytes.count))
        return source.skips(relative) ? .skipped : nil
    }

    private func describe(_ exemption: Exemption) -> String {
        switch exemption {
        case .leased: "attached to a lease"
        case .reserved: "reserved for the cluster"
        case .skipped: "whose \(wording.counterpart) is skipped"
        }
    }

    /// Names the keys that stay although the source lacks them.
    func noteExemptions(_ printer: Printer) {
        for reason in Exemption.allCases {
            guard let (count, example) = exempt[reason] else { continue }
            Output.note(
                "kvctl: --prune keeps \(Words.count(count, "key")) \(describe(reason)): "
                    + printer.cell(example) + (count > 1 ? " and \(count - 1) more" : ""))
        }
    }

    /// Fails if the deletions suggest a wrong source or prefix.
    func checkPlausible() throws(CommandFailure) {
        guard !stale.isEmpty else { return }
        let name: String = String(rawBytes: prefix.bytes).shellQuoted
        let risk: String
        if prefix.directoryKey == nil {
            risk = "the prefix \(name) names no directory, so it can match unrelated keys"
        } else if matchedCount == 0 {
            risk = "no key under \(name) has a \(wording.counterpart) in \(wording.name)"
        } else if stale.count > max(matchedCount, Self.ordinaryDeletions) {
            risk = "most keys under \(name) have no \(wording.counterpart) in \(wording.name)"
        } else {
            return
        }
        throw CommandFailure(
            "\(risk). Nothing was written; check \(wording.argument) and --prefix, or add "
                + "--force to delete \(Words.count(stale.count, "key"))")
    }
}
