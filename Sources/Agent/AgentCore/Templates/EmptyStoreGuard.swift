import FoundationEssentials
import KVClient
import KVRollouts

/// Holds back the update that empties a prefix, if the store has started without its data. A template
/// would render a deny list without its entries.
///
/// A deletion takes effect, and so does a restored backup that lacks the keys.
struct EmptyStoreGuard {
    static let interruption: KVClientError = KVClientError(
        .refused(.aborted), cause: "the store was rebuilt, and has no keys here",
        remedy: "restore it, or write a key")

    /// A revision at which the prefix had stable keys; nil if it has none.
    private(set) var revision: Int64?
    /// The keys after all updates, including those that are held back.
    private var pairs: [Data: Etcd.KeyValue] = [:]
    private var newest: Int64 = 0
    private(set) var isHolding: Bool = false
    /// Whether the store may have been replaced since `revision` was read.
    private var isInDoubt: Bool = true

    /// - Parameter revision: that of an earlier process.
    init(revision: Int64?) { self.revision = revision }

    /// Returns the updates to apply in place of this one.
    mutating func take(_ update: RangeUpdate, of prefix: [UInt8], _ client: KVClient) async
        -> [RangeUpdate]
    {
        switch update {
        case .interrupted:
            isInDoubt = true
            return isHolding ? [] : [update]
        case .state(let all, let revision):
            pairs = Dictionary(all.map { ($0.key, $0) }) { $1 }
            newest = revision
        case .changes(let events, let revision):
            for event in events { pairs[event.kv.key] = event.type == .put ? event.kv : nil }
            newest = revision
        case .resumed: break
        }
        let wasHolding: Bool = exchange(&isHolding, with: await isLost(.prefix(prefix), client))
        guard wasHolding || isHolding else { return [update] }
        guard !isHolding else { return wasHolding ? [] : [.interrupted(Self.interruption)] }
        let all: [Etcd.KeyValue] = pairs.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        return [.state(all, revision: newest)]
    }

    private mutating func isLost(_ range: KeyRange, _ client: KVClient) async -> Bool {
        guard pairs.isEmpty else {
            guard isInDoubt || revision == nil else { return false }
            do throws(KVClientError) {
                revision = try await StoreOrigin.read(of: range, client)?.revision
                isInDoubt = false
            } catch {
                // The next update tries again.
            }
            return false
        }
        var backoff: Backoff = .afterRejection
        while isInDoubt, let known = revision, !Task.isCancelled {
            // No later update may come to decide on an empty range.
            guard let hasLost = try? await StoreOrigin.hasLost(range, at: known, client) else {
                try? await Task.sleep(for: backoff.next())
                continue
            }
            if hasLost { return true }
            break
        }
        revision = nil
        return false
    }
}
