import KVClient

/// A range that has lost all its stable keys during a rollout.
///
/// The staged values alone are a configuration that nobody has meant, and they would hide the
/// deletion from each guard against an empty prefix. A canary therefore treats it like an outage.
package enum EmptiedRange {
    package static let interruption: KVClientError = .init(
        .refused(.aborted), cause: "no key is left besides the staged values of a rollout",
        remedy: "restore the keys, or abort the rollout")

    /// Whether a range may have had keys at a revision. If it had none when a value was staged, the
    /// rollout supplies its first keys.
    package static func hadKeys(_ range: KeyRange, at revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Bool
    {
        do throws(KVClientError) {
            return try await StoreOrigin.count(range, at: revision, client).count > 0
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            return true
        }
    }
}
