import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// A write of a stable value does not reach the subscribers that have a staged one.
enum StagedOverrides {
    /// Warns if a rollout has staged one of these keys, which the caller has written.
    static func warn(of keys: [Data], _ client: KVClient) async {
        guard let first = keys.min(by: { $0.precedes($1) }),
            let last = keys.max(by: { $0.precedes($1) })
        else { return }
        await warn(
            in: .range([UInt8](first), [UInt8](last) + [0]), client, where: Set(keys).contains)
    }

    /// The same for a range. Errors are ignored: the caller may have no permission for rollouts.
    static func warn(
        in range: KeyRange, _ client: KVClient, where isWritten: (Data) -> Bool = { _ in true }
    ) async {
        var request: Etcd.RangeRequest = .keys(Rollout.valueRange(range))
        // The member has just applied the write, and so every rollout that began before it.
        request.keysOnly = true
        request.serializable = true
        guard let staged = try? await client.range(request).kvs else { return }
        let overridden: [Data] = staged.map(Rollouts.stableKey).filter(isWritten)
        guard !overridden.isEmpty, let entries = try? await Rollouts(client).entries() else {
            return
        }
        for entry in entries {
            let own: [Data] = overridden.filter { $0.starts(with: entry.rollout.prefix) }
            guard let key = own.first else { continue }
            let names: String =
                String(rawBytes: key).shellQuoted
                + (own.count > 1 ? " and \(own.count - 1) more" : "")
            let effect: String =
                entry.isStopped
                ? "a stopped rollout has staged \(names), which a retry would override"
                : "a rollout overrides \(names): its subscribers (\(entry.rollout.target)) keep "
                    + "the staged value"
            Output.note(
                "kvctl: warning: \(effect). It can be promoted only if the values agree; to end it: "
                    + "kvctl rollout abort \(String(rawBytes: entry.rollout.prefix).shellQuoted)")
        }
    }
}
