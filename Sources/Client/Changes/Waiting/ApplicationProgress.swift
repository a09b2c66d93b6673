import FoundationEssentials
import KVClient
import MartletRollingCore
import MartletSettings

/// How far one application has come with the keys of a wait. Its instances share a verdict, so they are
/// judged together.
package struct ApplicationProgress {
    package let name: String
    /// Without the instances and records that concern none of the keys.
    package private(set) var state: Application
    /// Nil while the change is open.
    package private(set) var outcome: WaitOutcome?
    private var upToDateCount: Int = 0
    private var departures: Departures = Departures()

    init(_ name: String, _ state: Application, now: ContinuousClock.Instant) {
        self.name = name
        self.state = state
        observeDepartures(upToDate: [], now)
    }

    /// The instances that have left before they were up to date.
    package var unchecked: [String] { departures.names }

    var summary: String {
        "\(name): \(upToDateCount) of \(Words.count(state.instances.count, "instance")) up to date"
            + (unchecked.isEmpty ? "" : "; not checked, because gone: \(Words.list(unchecked))")
            + (state.stallWithNames.map { "; \($0)" } ?? "")
    }

    /// - Parameters:
    ///   - staged: the revisions of the staged values that are in effect; nil if they are unknown.
    ///   - ignoresOtherKeys: whether an instance is done although a change of other keys holds it.
    mutating func update(
        _ state: Application, _ view: inout ReaderView, staged: Set<Int64>?, ignoresOtherKeys: Bool,
        now: ContinuousClock.Instant
    ) async throws {
        self.state = state
        let readers = Dictionary(grouping: state.instances.values.map(\.status), by: \.prefixes)
        for (prefixes, statuses) in readers {
            try await view.expect(statuses.compactMap(\.seen), under: prefixes ?? [])
        }
        var informed: Set<String> = []
        var rest: Application = state
        for (id, (status, _)) in state.instances {
            guard let seen = status.seen, seen > 0, let prefixes = status.prefixes,
                try await view.hasAwaitedValues(at: seen, under: prefixes)
            else { continue }
            let hasWithdrawnValues: Bool = staged?.isSuperset(of: status.staged ?? []) == false
            if !hasWithdrawnValues || status.state != .ready { informed.insert(id) }
            if ignoresOtherKeys, try await servesAwaitedValues(id, status, &view) {
                rest.remove(id)
            }
        }
        if ignoresOtherKeys, !state.instances.isEmpty, let failure = state.failure,
            failure.goodRevision > 0,
            try await view.hasAwaitedValues(
                at: failure.goodRevision, under: failure.prefixes ?? [Data()])
        {
            rest.failure = nil
        }
        let upToDate: Set<String> = Set(state.instances.keys).filter {
            rest.instances[$0].map { $0.status.state == .ready } ?? true && informed.contains($0)
        }
        upToDateCount = upToDate.count
        observeDepartures(upToDate: upToDate, now)
        let isAllDone: Bool = rest.instances.isEmpty && !state.instances.isEmpty
        outcome =
            switch isAllDone ? .applied : rest.outcome(knownTo: informed) {
            case nil: nil
            case .applied: departures.isAwaitingReturn ? nil : .applied
            case .failed: .failed
            }
    }

    /// Whether an instance that is behind lacks only other keys. No key shows the revision of a deletion,
    /// so the revision of its values can be too low, and that of its last success too high.
    private func servesAwaitedValues(
        _ id: String, _ status: Application.Instance, _ view: inout ReaderView
    ) async throws -> Bool {
        guard [.waiting, .stopped].contains(status.state), status.available, status.staged == nil,
            let lastReady = state.traces[id]?.revision, status.revision > 0
        else { return false }
        for revision in [status.revision, lastReady] {
            guard try await view.hasAwaitedValues(at: revision, under: status.prefixes ?? []) else {
                return false
            }
        }
        return true
    }

    private mutating func observeDepartures(upToDate: Set<String>, _ now: ContinuousClock.Instant) {
        departures.observe(
            present: Departures.processCounts(state.instances.values.map { ($0.status.name, "") }),
            pending: Set(
                state.instances.filter { !upToDate.contains($0.key) }.map(\.value.status.name)),
            now: now)
    }
}

extension Application {
    /// What the change waits for, with the instances that cause it. A stop takes precedence.
    package var stallWithNames: String? {
        guard stopReason == nil, let stall else { return nil }
        let unready: [String] = statuses.filter(\.isUnready).map(\.name)
        return stall + (unready.isEmpty ? "" : ": \(Words.list(unready))")
    }

    /// Leaves out what concerns none of these prefixes, such as another environment under the same name.
    func narrowed(to isConcerned: (Prefix) -> Bool) -> Application {
        var part: Application = self
        // An instance with an unreadable status may read any key.
        for (id, (status, _)) in instances
        where status.prefixes?.contains(where: isConcerned) == false {
            part.remove(id)
        }
        let read: Set<Prefix> = Set(part.instances.values.flatMap { $0.status.prefixes ?? [] })
        part.proven = proven.filter { read.contains($0.key) || isConcerned($0.key) }
        if failure?.prefixes?.isEmpty == false,
            failure?.prefixes?.contains(where: { read.contains($0) || isConcerned($0) }) == false
        {
            part.failure = nil
        }
        return part
    }

    fileprivate mutating func remove(_ id: String) {
        instances[id] = nil
        turns[id] = nil
        traces[id] = nil
    }
}
