import EtcdWire
import FoundationEssentials
import KVClient
import KVCore

/// The keys that the cluster will revert unless their change is confirmed.
///
/// A write of such a key cancels its revert. A command that finds the key as it wants it, and
/// therefore skips it, would report a result that does not last.
struct UnconfirmedChanges: Sendable {
    struct PendingRevert: Sendable {
        let lease: Int64
        /// Whether the key is absent now. Deleting it again cannot cancel the revert.
        let isDeletion: Bool
    }

    private(set) var byKey: [Data: PendingRevert] = [:]
    /// False for a server without confirmed commits.
    private(set) var isSupported: Bool = true

    /// The server omits the keys that the user may not read.
    init(_ store: any KeyStore, where isCovered: (Data) -> Bool) async throws(KVClientError) {
        let wills: [Etcd.PendingWill]
        do throws(KVClientError) {
            wills = try await store.wills(of: 0).pending
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            isSupported = false
            return
        }
        // The list names only the first keys of each change.
        for will in wills
        where will.keyCount > will.keys.count || will.keys.contains(where: isCovered) {
            for effect in try await store.wills(of: will.lease).pending.first?.effects ?? []
            where !effect.conditional && isCovered(effect.key) {
                byKey[effect.key] = PendingRevert(
                    lease: will.lease, isDeletion: effect.kind == .create)
            }
        }
    }
}

extension ChangeSession {
    /// Refuses a plan that depends on an unconfirmed change, or that cannot be a confirmed commit.
    func checkUnconfirmedChanges(beside plan: ChangePlan, _ settings: WriteSettings) async throws {
        let needsConfirmation: Bool = settings.confirmationSeconds != nil
        let operations: [KeyOperation] = plan.allOperations
        guard
            needsConfirmation || plan.decidedKeys != nil || operations.contains(where: \.isDeletion)
        else { return }
        let put: KeyScope = .keys(Set(operations.filter(\.isPut).map(\.key)))
        let deleted = KeyScope(operations.flatMap(\.deletedRanges))
        let scopes: [KeyScope] = [put, deleted] + [plan.decidedKeys].compactMap(\.self)
        let unconfirmed = try await UnconfirmedChanges(store) { key in
            scopes.contains { $0.contains(key) }
        }
        if needsConfirmation {
            try await checkCanConfirm(plan, isSupported: unconfirmed.isSupported)
        }
        let obstacles = unconfirmed.byKey.filter { key, pending in
            let isRewritten: Bool = deleted.contains(key) ? !pending.isDeletion : put.contains(key)
            // The server rejects a second confirmed commit of a key.
            return !isRewritten || needsConfirmation
        }
        guard let (key, pending) = obstacles.min(by: { $0.key.precedes($1.key) }) else { return }
        let commands: [String] = ["", " --revert"].map {
            console.suggestion("kvctl confirm \(leaseText(pending.lease))\($0)")
        }
        throw ChangeError(
            .unconfirmedChange,
            "\(key.quoted) has an unconfirmed \(pending.isDeletion ? "deletion" : "change"), so "
                + "nothing was written; first run \(commands[0]), or \(commands[1])")
    }

    private func checkCanConfirm(_ plan: ChangePlan, isSupported: Bool) async throws {
        // Such a server would keep the change for ever.
        guard isSupported else {
            throw ChangeError(
                "this server does not support confirmed commits, so nothing was changed; omit "
                    + "--confirm-within")
        }
        let limit: Int = StoreLimits().unconfirmedChanges
        let count: Int =
            try await keysInRanges(of: plan)
            + plan.operations.count { $0.keys.end.isEmpty && ($0.isPut || $0.isDeletion) }
        guard count > limit else { return }
        throw ChangeError(
            "a confirmed commit can change at most \(limit) keys, not \(count); "
                + "nothing was changed. Change fewer keys at a time, or omit --confirm-within")
    }
}
