import FoundationEssentials
import KVClient
import RollingCore

/// Selects the changes under one prefix that a failed instance has applied.
struct SuspectChanges {
    private let prefix: Application.Prefix
    /// The last revision with good values.
    private let after: Int64
    private let through: Int64
    private let ignored: Set<Data>

    /// Nil if the prefix has no part in what has stopped the application's change.
    init?(under prefix: Application.Prefix, _ state: Application) {
        guard let proven = state.startingPoint(of: prefix)?.revision, proven > 0 else { return nil }
        self.prefix = prefix
        let objectors: [Application.Instance] = state.statuses.filter {
            $0.reason != nil && $0.reads(prefix)
        }
        // Invalid values have no failure record, and are newer than any that is left.
        if let objector = objectors.first(where: { $0.invalid == true || state.failure == nil }) {
            after = proven
            through = objector.seen ?? state.revision
            ignored = Set(objector.ignored ?? [])
        } else if let failure = state.failure, failure.prefixes?.contains(prefix) != false {
            after = max(proven, failure.goodRevision)
            through = failure.revision
            ignored = Set(failure.ignored ?? [])
        } else {
            return nil
        }
    }

    func read(_ client: KVClient, _ globals: GlobalOptions) async throws -> [FailedChange] {
        let all: [KeyChanges.Change] = try await KeyChanges.read(client, .prefix([UInt8](prefix)))
            .changes
        let suspects: [Data: Set<Int64>] = Dictionary(
            grouping: all.filter(wasApplied), by: \.pair.key
        )
        .mapValues(Self.revisionsInEffect)
        return KeyChanges.commands(in: all).flatMap { command -> [FailedChange] in
            let own: [KeyChanges.Change] = command.filter {
                suspects[$0.pair.key]?.contains($0.pair.modRevision) == true
            }
            guard !own.isEmpty else { return [] }
            // One import can also change the file of another environment, which must stay.
            guard command.contains(where: { ignored.contains($0.pair.key) }) else {
                return [FailedChange(own, under: prefix, globals)]
            }
            return own.map { FailedChange([$0], under: $0.pair.key, globals) }
        }
    }

    private func wasApplied(_ change: KeyChanges.Change) -> Bool {
        after < change.pair.modRevision && change.pair.modRevision <= through
            && !ignored.contains(change.pair.key)
    }

    /// Omits those of one key's changes that a later one has taken back, and that later one.
    private static func revisionsInEffect(_ changes: [KeyChanges.Change]) -> Set<Int64> {
        var inEffect: [KeyChanges.Change] = []
        for change in changes {
            inEffect.append(change)
            let start: Int? = inEffect.firstIndex {
                !$0.hasUnknownPast && $0.before == change.after
            }
            if let start { inEffect.removeSubrange(start...) }
        }
        return Set(inEffect.map(\.pair.modRevision))
    }
}
