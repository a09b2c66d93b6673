import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// The notes about a change that may not have the intended effect. Their errors are ignored, because the
/// change is written, and the user may have no permission for what they read.
extension ChangeSession {
    /// Each hint costs requests, so only this many comparisons and operations get one.
    private static let maxHints: Int = 8

    func noteEffects(of result: ChangeResult, _ plan: ChangePlan) async {
        guard case .direct = plan.route, plan.governedKeys == nil, !plan.removesMark else { return }
        let conditions: [KVTransaction.Condition] = result.response.succeeded ? [] : plan.conditions
        // The reads run concurrently, so that they add only one round trip to a put.
        async let hints: Void = noteSlips(in: result, failed: conditions)
        await noteStagedValues(over: result.writes)
        await hints
    }

    /// Only a literal plan has a response.
    private func noteSlips(in result: ChangeResult, failed: [KVTransaction.Condition]) async {
        let hints = SlashHint(store)
        for condition in failed.prefix(Self.maxHints) {
            note(hint: await hints.hint(forKey: Array(condition.compare.key), directoryAdvice: nil))
        }
        for (operation, response) in zip(result.operations, result.response.responses)
            .prefix(Self.maxHints)
        {
            if operation.isPut {
                if !result.isDryRun {
                    note(hint: await hints.hint(afterWriting: operation.keys.start))
                }
            } else if response.responseRange.count + response.responseDeleteRange.deleted == 0 {
                note(hint: await hints.hint(forRange: operation.keys))
            }
        }
    }

    /// A write of a stable value does not reach the subscribers that have a staged one.
    private func noteStagedValues(over writes: [KeyOperation]) async {
        let written = KeyScope(writes.map(\.keys))
        var overridden: Set<Data> = []
        for range in written.parts(in: .prefix([])) {
            var request: Etcd.RangeRequest = .keys(Rollout.valueRange(range))
            request.keysOnly = true
            // The member has just applied the write, and so every rollout that began before it.
            request.serializable = true
            let staged: [Etcd.KeyValue] = (try? await store.range(request).kvs) ?? []
            overridden.formUnion(staged.map(StoredRollout.stableKey).filter(written.contains))
        }
        guard !overridden.isEmpty else { return }
        for stored in (try? await store.rollouts()) ?? [] {
            let own: Set<Data> = overridden.filter { $0.starts(with: stored.rollout.prefix) }
            guard let key = own.min(by: { $0.precedes($1) }) else { continue }
            let names: String = key.quoted + (own.count > 1 ? " and \(own.count - 1) more" : "")
            let effect: String =
                stored.isStopped
                ? "a stopped rollout has staged \(names), which a retry would override"
                : "a rollout overrides \(names): its subscribers (\(stored.rollout.target)) keep "
                    + "the staged value"
            console.note(
                "warning: \(effect). It can be promoted only if the values agree; to end it: "
                    + "kvctl rollout abort \(stored.rollout.prefix.quoted)")
        }
    }
}
