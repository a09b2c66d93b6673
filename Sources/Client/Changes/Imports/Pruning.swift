import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// The keys that `import --prune` deletes: those under the prefix that the source lacks.
struct Pruning {
    /// Why such a key is not deleted.
    enum Exemption: CaseIterable {
        case leased
        case reserved
        case skipped
        case secret
    }

    private let source: ImportSource
    /// Without their values.
    private(set) var stale: [Etcd.KeyValue] = []
    /// The number of stored keys that the source has too.
    private var matchedCount: Int = 0
    private var exempt: [Exemption: [Data]] = [:]

    init(_ source: ImportSource, _ store: any KeyStore) async throws {
        self.source = source
        let wanted: Set<Data> = Set(source.entries.map { Data($0.key) })
        let all: KeyRange = .prefix(source.destination.bytes)
        for pair in try await store.state(of: all, revision: 0, keysOnly: true).pairs {
            if wanted.contains(pair.key) {
                matchedCount += 1
            } else if let reason = Self.exemption(of: pair.key, isLeased: pair.lease != 0, source) {
                exempt[reason, default: []].append(pair.key)
            } else {
                stale.append(pair)
            }
        }
    }

    static func exemption(of key: Data, isLeased: Bool = false, _ source: ImportSource)
        -> Exemption?
    {
        if key.starts(with: ReservedKeys.start) { return .reserved }
        if isLeased { return .leased }
        if source.skips(Array(key.dropFirst(source.destination.bytes.count))) { return .skipped }
        return source.marks.cover(key) ? .secret : nil
    }

    /// Each applies only if its key is unchanged, because another client may have claimed it since.
    var deletions: [KeyOperation] { stale.map { .delete(key: $0.key).expecting($0.modRevision) } }

    /// The keys that must be absent afterwards, unless the source has them.
    var scope: KeyScope {
        let leased: Set<Data> = Set(exempt[.leased] ?? [])
        return .ranges([.prefix(source.destination.bytes)]) {
            source.owns($0) && !leased.contains($0)
        }
    }

    /// Names the keys that stay although the source lacks them.
    var notes: [String] {
        Exemption.allCases.compactMap { reason in
            guard let keys = exempt[reason] else { return nil }
            let description: String =
                switch reason {
                case .leased: "attached to a lease"
                case .reserved: "reserved for the cluster"
                case .skipped: "whose \(source.wording.counterpart) is skipped"
                case .secret: "marked as secret"
                }
            return "--prune keeps \(Words.count(keys.count, "key")) \(description): "
                + Words.list(keys.map(\.quoted))
        }
    }

    /// The refusal of deletions that suggest a wrong source or prefix.
    var objection: ChangeError? {
        guard !stale.isEmpty else { return nil }
        let name: String = source.destination.bytes.quoted
        let wording: ImportSource.Wording = source.wording
        let risk: String
        if source.destination.directoryKey == nil {
            risk = "the prefix \(name) names no directory, so it can match unrelated keys"
        } else if matchedCount == 0 {
            risk = "no key under \(name) has a \(wording.counterpart) in \(wording.name)"
        } else if stale.count > max(matchedCount, ChangeSession.ordinaryDeletions) {
            risk = "most keys under \(name) have no \(wording.counterpart) in \(wording.name)"
        } else {
            return nil
        }
        return ChangeError(
            .selection,
            "\(risk). Nothing was written; check \(wording.argument) and --prefix, or add --force to "
                + "delete \(Words.count(stale.count, "key"))")
    }
}
