import Foundation

@testable import RollingCore

/// The store of `FleetModel`: one value for each prefix, and the application's keys.
struct FleetStore {
    enum Value: Hashable, Sendable {
        case good(Int)
        case crashes, hangs, killsKvctl, malformed, failsCheck
        /// It becomes ready, and crashes after this many milliseconds.
        case crashesAfter(Int)

        var isGood: Bool { if case .good = self { true } else { false } }
    }

    /// The shared prefix, and that of a region.
    struct Values: ProgramValues {
        let prefixes: [Data]
        let layers: [Value]

        var ignoredKeys: Set<Data> { [] }
        var behavior: Value { layers.first { !$0.isGood } ?? layers[0] }

        func changedPrefixes(since other: Values) -> [Data] {
            prefixes.indices.filter { layers[$0] != other.layers[$0] }.map { prefixes[$0] }
        }
    }

    static let shared = Data("shared/".utf8)
    static let regions = [Data("eu/".utf8), Data("us/".utf8)]

    var keys = Application(revision: 1)
    var compacted: Int64 = 0
    var writes: [(revision: Int64, prefix: Data, value: Value, isDeletion: Bool)] = []

    /// - Parameter revision: for each prefix; nil for the newest.
    func version(_ prefixes: [Data], at revision: (Data) -> Int64? = { _ in nil })
        -> ProgramVersion<Values>
    {
        let own = writes.filter { prefixes.contains($0.prefix) }
        let visible = own.filter { $0.revision <= revision($0.prefix) ?? .max }
        let earlier = own.compactMap { write in
            revision(write.prefix).flatMap { $0 < write.revision ? $0 : nil }
        }
        let read = earlier.min() ?? keys.revision
        let layers = prefixes.map { prefix in
            visible.last { $0.prefix == prefix }?.value ?? .good(0)
        }
        return ProgramVersion(
            values: Values(prefixes: prefixes, layers: layers), revision: read,
            changedAt: min(read, visible.last { !$0.isDeletion }?.revision ?? 1))
    }

    mutating func apply(_ write: Application.Write) -> Bool {
        let (id, basis) = (write.id, write.basis)
        var written: [Int64] = keys.instances.values.map(\.written) + keys.turns.values
        written += keys.proven.values.map(\.written) + [keys.probe, keys.retry]
        guard keys.instances[id]?.written == basis.instances[id]?.written,
            keys.failureWritten == basis.failureWritten,
            write.proven.allSatisfy({
                keys.proven[$0.prefix]?.written == basis.proven[$0.prefix]?.written
            }),
            !write.isClaim || written.allSatisfy({ $0 <= basis.revision })
        else { return false }
        let revision = keys.revision + 1
        keys.revision = revision
        keys.instances[id] = (write.status, revision)
        keys.turns[id] = write.status.state == .updating ? revision : nil
        for turn in write.removedTurns { keys.turns[turn] = nil }
        for (prefix, record) in write.proven { keys.proven[prefix] = record.map { ($0, revision) } }
        if write.failure != keys.failure {
            (keys.failure, keys.failureWritten) = (
                write.failure, write.failure == nil ? 0 : revision
            )
        }
        return true
    }
}
