import FoundationEssentials
import MartletRollingCore

/// The store of `FleetModel`: one value for each prefix, a canary, and the application's keys.
struct FleetStore {
    typealias Version = ProgramVersion<FleetValues>
    typealias StoredValue = (revision: Int64, prefix: Data, value: FleetValue, isDeletion: Bool)

    static let shared = Data("shared/".utf8)
    static let regions: [Data] = [Data("eu/".utf8), Data("us/".utf8)]

    var keys = Application(revision: 1)
    var compacted: Int64 = 0
    var writes: [StoredValue] = []
    /// A staged value of the shared prefix, and the revisions that have it.
    var canary: (value: FleetValue, revisions: Range<Int64>)?

    /// The stable values.
    ///
    /// - Parameter revision: for each prefix; nil for the newest.
    func version(_ prefixes: [Data], at revision: (Data) -> Int64? = { _ in nil }) -> Version {
        let own: [StoredValue] = writes.filter { prefixes.contains($0.prefix) }
        let visible: [StoredValue] = own.filter { write in
            let newest: Int64 = revision(write.prefix) ?? .max
            return write.revision <= newest
        }
        let earlier: [Int64] = own.compactMap { write in
            revision(write.prefix).flatMap { $0 < write.revision ? $0 : nil }
        }
        let read: Int64 = earlier.min() ?? keys.revision
        let layers: [FleetValue] = prefixes.map { prefix in
            visible.last { $0.prefix == prefix }?.value ?? .initial
        }
        return Version(
            values: FleetValues(prefixes: prefixes, layers: layers), revision: read,
            changedAt: min(read, visible.last { !$0.isDeletion }?.revision ?? 1))
    }

    /// What a machine reads at a revision, or now.
    func version(for machine: FleetMachine, at revision: Int64? = nil) -> Version {
        let stable: Version = version(machine.prefixes) { _ in revision }
        guard machine.isCanary, let canary, canary.revisions.contains(revision ?? keys.revision)
        else { return stable }
        let staged: Int64 = canary.revisions.lowerBound
        let values = FleetValues(
            prefixes: machine.prefixes, layers: [canary.value, stable.values.layers[1]],
            stagedRevisions: [staged])
        return Version(values: values, revision: stable.revision, changedAt: staged)
    }

    /// As kvctl's `ProgramStartup`. The change history keeps these values through a compaction.
    func startingVersion(for machine: FleetMachine) -> Version {
        let newest: Version = version(for: machine)
        let staged: Set<Int64> = newest.values.stagedRevisions
        let stable: Version = version(machine.prefixes) { keys.startingPoint(of: $0)?.revision }
        guard !staged.isEmpty else { return stable }
        guard let record = keys.startingPoint(of: Self.shared),
            !keys.hasProven(staged: staged, under: Self.shared)
        else { return newest }
        return Version(values: stable.values, revision: record.revision, changedAt: 1)
    }

    /// As kvctl's `ApplicationKeys.transaction`.
    mutating func apply(_ write: Application.Write) -> Bool {
        let id: String = write.id
        let basis: Application = write.basis
        var written: [Int64] = keys.instances.values.map(\.written) + keys.turns.values
        written += keys.proven.values.map(\.written) + [keys.retry]
        guard keys.instances[id]?.written == basis.instances[id]?.written,
            keys.failureWritten == basis.failureWritten,
            write.proven.allSatisfy({
                keys.proven[$0.prefix]?.written == basis.proven[$0.prefix]?.written
            }),
            !write.isClaim || written.allSatisfy({ $0 <= basis.revision })
        else { return false }
        let revision: Int64 = keys.revision + 1
        keys.revision = revision
        keys.instances[id] = (write.status, revision)
        keys.turns[id] = write.status.state == .updating ? revision : nil
        for turn in write.removedTurns { keys.turns[turn] = nil }
        for (prefix, record) in write.proven { keys.proven[prefix] = record.map { ($0, revision) } }
        if write.failure != keys.failure {
            keys.failure = write.failure
            keys.failureWritten = write.failure == nil ? 0 : revision
        }
        return true
    }
}
