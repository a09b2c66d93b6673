import KVClient

/// A range that has lost all its stable keys during a rollout.
///
/// The staged values alone are a configuration that nobody has meant, and they would hide the
/// deletion from each guard against an empty prefix. A canary therefore treats it like an outage.
package enum EmptiedRange {
    package static let interruption: KVClientError = .init(
        .refused(.aborted), cause: "no key is left besides the staged values of a rollout",
        remedy: "restore the keys, or abort the rollout")

    /// Whether a range that is empty now is known to have had keys when a value was staged.
    /// Otherwise the rollout supplies its first keys.
    package static func hadKeys(_ range: KeyRange, at revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Bool
    {
        do throws(KVClientError) {
            return try await StoreOrigin.count(range, at: revision, client).count > 0
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
        }
        if try await !client.history(of: range).events.isEmpty { return true }
        // etcd has no change history.
        let changes: [Etcd.ChangeRecord] =
            (try? await client.changeHistory(of: range))?.changes ?? []
        return changes.contains { $0.kv.modRevision > revision }
    }
}
