import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// Carries out an `UndoChoice`, and explains it.
extension UndoCommand {
    func latestTarget(_ reader: ChangeReader) async throws -> Target {
        let canaries: [Rollouts.Entry] = await openCanaries(reader.client)
        for canary in canaries { note(canary) }
        guard let facts = try await UndoFacts.read(reader, canaries: canaries, isExhaustive: resume)
        else {
            await SlashHint.note(forHistoryOf: subtree, reader.client)
            throw noManualChange
        }
        let choice = UndoChoice(facts, resumes: resume)
        for id in choice.staleMarkers where !dryRun {
            await UndoMarker(id: id, reader.client).clear()
        }
        let target: Target = try announce(choice.outcome, latest: facts.latest)
        if case .latest = target, let event = try? await laterEvent(after: facts.latest, reader) {
            Output.note("kvctl: undo chooses that change, although \(event)")
        }
        return target
    }

    /// Describes what has happened to the keys since the latest manual change, if anything.
    private func laterEvent(after change: StoredChange, _ reader: ChangeReader)
        async throws(KVClientError) -> String?
    {
        switch try await reader.difference(after: change) {
        case nil:
            return nil
        case .newerKey:
            return "another client has written since. \(revisionHint)"
        case .fewerKeys:
            if let lease = change.records.map(\.kv.lease).first(where: { $0 != 0 }),
                try await reader.client.leaseTimeToLive(lease).ttl < 0
            {
                return "its lease has ended"
            }
            return "a key has since been removed. \(revisionHint)"
        }
    }

    /// Empty if the caller has no permission for rollouts.
    private func openCanaries(_ client: KVClient) async -> [Rollouts.Entry] {
        let all: [Rollouts.Entry] = (try? await Rollouts(client).entries()) ?? []
        return all.filter { entry in
            let keys: [[UInt8]] = entry.values.map { [UInt8](Rollouts.stableKey($0)) }
            return subtree.ranges.contains { range in keys.contains { range.contains($0) } }
        }
    }

    private func note(_ canary: Rollouts.Entry) {
        let name: String = String(rawBytes: canary.rollout.prefix).shellQuoted
        Output.note(
            "kvctl: \(name) has an open canary rollout, which undo does not revert. To end it: "
                + globals.connection.suggestion("kvctl rollout abort \(name)"))
    }

    private func announce(_ outcome: UndoChoice.Outcome, latest: StoredChange)
        throws(CommandFailure) -> Target
    {
        switch outcome {
        case .revertLatest:
            Output.note("kvctl: the latest manual change is \(latest.summary(printer))")
            return .latest(latest)
        case .resume(let change):
            Output.note("kvctl: resuming the interrupted undo of \(change.summary(printer))")
            return .resumed(change, latest: latest)
        case .nothingToResume:
            throw CommandFailure("there is no interrupted undo; nothing was changed")
        case .canaryIsNewer:
            throw CommandFailure(lines: [
                "the rollout is newer than the latest manual change, \(latest.summary(printer)); nothing was changed",
                "To revert that older change instead: \(command(for: latest))",
            ])
        case .unreadable:
            throw CommandFailure(
                "\(latest.name) belongs to an undo that may be unfinished, of a change that you cannot "
                    + "read; nothing was changed. To revert that undo: \(command(for: latest))")
        case .overtaken(let change, let undo):
            let suggest: (String) -> String = globals.connection.suggestion
            let scope: String = prefix.isEmpty ? "" : prefix.shellQuoted + " "
            throw CommandFailure(lines: [
                "the undo of \(change.summary(printer)) was interrupted, and other changes have followed; nothing was changed",
                undo.hasSameScope
                    ? "To revert the remaining \(Words.count(undo.remainingCount, "key")) and keep the later changes: \(suggest("kvctl undo \(scope)--resume"))"
                    : "It had another prefix or user; to finish it, repeat that command with --resume",
                "To revert the latest change instead: \(command(for: latest))",
                "To abandon it: \(suggest("kvctl lease revoke \(LeaseText.hex(undo.marker))"))",
            ])
        }
    }

    private func command(for change: StoredChange) -> String {
        Self.advice(revision: change.revisions.upperBound, under: prefix, globals)
    }

    private var noManualChange: CommandFailure {
        let scope: String = prefix.isEmpty ? "" : " of \(prefix.shellQuoted)"
        let remedy: String =
            UInt64(prefix) == nil
            ? "undo does not choose the writes of other clients, such as etcdctl. \(revisionHint)"
            : "if that is a revision, write --revision \(prefix)"
        return CommandFailure(
            "the change history has no manual change\(scope) that you may read; \(remedy)")
    }

    private var revisionHint: String {
        "To revert a client's write, find it with kvctl history \(subtree.placeholderText) --prefix, "
            + "and pass its --revision"
    }
}
