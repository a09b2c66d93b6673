import KVClient
import MartletSettings

/// Chooses the change that an undo reverts, and tells the user which it is.
struct UndoChoice {
    let reader: ChangeReader
    let allowsBatches: Bool

    private var store: any KeyStore { reader.store }
    private var console: any ChangeConsole { reader.session.console }
    private var prefix: String { reader.subtree.text }

    /// - Parameter revision: nil for the latest manual change.
    func change(containing revision: Int64?) async throws -> StoredChange {
        do {
            guard let revision else { return try await latestChange() }
            return try await namedChange(revision)
        } catch let error as KVClientError where error.kind == .refused(.unimplemented) {
            throw ChangeError("this server has no change history; name the change with --revision")
        }
    }

    private func namedChange(_ revision: Int64) async throws -> StoredChange {
        guard let change = try await reader.change(containing: revision) else {
            await noteSlip()
            throw ChangeError(
                "revision \(revision) has no known change"
                    + (prefix.isEmpty ? "" : " of \(prefix.shellQuoted)")
                    + "; kvctl history \(reader.subtree.placeholderText) --prefix lists the revisions"
            )
        }
        console.note("the change is \(change.summary(console))")
        return change
    }

    private func latestChange() async throws -> StoredChange {
        let canaryStart: Int64 = await noteOpenCanaries()
        guard let latest = try await reader.latestChange() else {
            await noteSlip()
            let scope: String = prefix.isEmpty ? "" : " of \(prefix.shellQuoted)"
            let remedy: String =
                UInt64(prefix) == nil
                ? "undo does not choose the writes of other clients, such as etcdctl. \(revisionHint)"
                : "if that is a revision, write --revision \(prefix)"
            throw ChangeError(
                "the change history has no manual change\(scope) that you may read; \(remedy)")
        }
        let summary: String = latest.summary(console)
        let hasBatches: Bool = latest.revisions.count > 1
        let undo: String = command(revision: latest.revisions.upperBound, inBatches: hasBatches)
        // The user probably means the rollout, and not the change before it.
        guard canaryStart <= latest.revisions.upperBound else {
            throw ChangeError(
                .other,
                "the rollout is newer than the latest manual change, \(summary); nothing was changed",
                "To revert that older change instead: \(undo)")
        }
        if let reverted = latest.note?.identity.reverts, reverted > 0 {
            let isFinished: Bool = latest.records[0].note.identity.finished
            throw ChangeError(
                .noConsent,
                lines: ["the latest manual change is an undo, so nothing was changed: \(summary)"]
                    + (isFinished
                        ? []
                        : ["To finish that undo: \(command(revision: reverted, inBatches: true))"])
                    + [
                        "To take it back, and restore what it has reverted: \(undo)",
                        "To revert an earlier change, find it with kvctl history "
                            + "\(reader.subtree.placeholderText) --prefix, and pass its --revision",
                    ])
        }
        console.note("the latest manual change is \(summary)")
        console.note("this command reverts it, and is safe to repeat: \(undo)")
        if let event = try? await laterEvent(after: latest) {
            console.note("undo chooses that change, although \(event)")
        }
        return latest
    }

    /// Describes what has happened to the keys since the latest manual change, if anything.
    private func laterEvent(after change: StoredChange) async throws(KVClientError) -> String? {
        switch try await reader.difference(after: change) {
        case nil:
            return nil
        case .newerKey:
            return "another client has written since. \(revisionHint)"
        case .fewerKeys:
            if let lease = change.records.map(\.kv.lease).first(where: { $0 != 0 }),
                try await store.leaseTimeToLive(lease, keys: false).ttl < 0
            {
                return "its lease has ended"
            }
            return "a key has since been removed. \(revisionHint)"
        }
    }

    /// Returns the revision at which the newest open rollout of these keys began. That is 0 without
    /// one, or without permission for rollouts.
    private func noteOpenCanaries() async -> Int64 {
        let scope: KeyScope = .ranges(reader.subtree.ranges)
        var start: Int64 = 0
        for stored in (try? await store.rollouts()) ?? []
        where stored.values.map(StoredRollout.stableKey).contains(where: scope.contains) {
            let name: String = stored.rollout.prefix.quoted
            console.note(
                "\(name) has an open canary rollout, which undo does not revert. To end it: "
                    + console.suggestion("kvctl rollout abort \(name)"))
            start = max(start, stored.values.map(\.modRevision).min() ?? stored.revision)
        }
        return start
    }

    private func noteSlip() async {
        reader.session.note(hint: await SlashHint(store).hint(forHistoryOf: reader.subtree))
    }

    private func command(revision: Int64, inBatches: Bool) -> String {
        Undo.command(
            revision: revision, under: prefix, inBatches: inBatches || allowsBatches, console)
    }

    private var revisionHint: String {
        "To revert a client's write, find it with kvctl history \(reader.subtree.placeholderText) "
            + "--prefix, and pass its --revision"
    }
}
