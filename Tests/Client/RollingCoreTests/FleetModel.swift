import Foundation
import TestSupport

@testable import RollingCore

/// Instances of `ProgramState` with simulated programs and a simulated store. Messages are delayed,
/// and writes lose their responses, fail or arrive late.
final class FleetModel {
    typealias Value = FleetStore.Value
    typealias State = ProgramState<FleetStore.Values>

    /// `MARTLET_TEST_SEEDS` sets their number.
    static let seeds: Range<UInt64> =
        0..<(ProcessInfo.processInfo.environment["MARTLET_TEST_SEEDS"].flatMap(UInt64.init) ?? 24)
    private static let ttl = 10_000

    final class Instance {
        let id: String
        var state: State
        let region: Int
        var values: FleetStore.Values?
        var isTerminating = false
        /// Its supervisor does not start it again.
        var isRetired = false
        /// It fails its readiness check whatever its values are.
        var isSick = false
        var hasLease = true
        /// While kvctl is frozen, the events that await it.
        var backlog: [State.Event]?
        var isServing: Bool = false
        var isRegistered: Bool = false
        var isAlive: Bool = true
        var withdrawnAt: Int = .min / 2
        /// Invalidates what was scheduled for an earlier program.
        var epoch: Int = 0
        var wakeAt: Duration?
        /// The last delivery time of each ordered channel.
        var channels: [String: Int] = [:]
        var history: [Value] = []
        var cached: [Value] = []

        init(_ id: String, _ region: Int, _ state: State) {
            (self.id, self.region, self.state) = (id, region, state)
        }

        var prefixes: [Data] { [FleetStore.shared, FleetStore.regions[region]] }
        var program: Value? { values?.behavior }
    }

    var random: Seeded
    private(set) var instances: [Instance] = []
    private(set) var store = FleetStore()
    private(set) var now: Int = 0
    private(set) var violations: [String] = []
    /// The largest number of instances that were out of service together.
    var mostUnavailable: Int = 0
    var restartsInstances = false
    /// A liveness check ends a hung program after this many milliseconds.
    var livenessLimit: Int?
    var lostTurns: Set<String> = []
    private var log: [(time: Int, text: () -> String)] = []
    /// The probe of a waiting pipeline, and the number of writes before it.
    private var watched: (probe: Int64, writes: Int)?
    private let limit: Int?
    private let policy: ProgramPolicy
    /// The earliest action is the last.
    private var agenda: [(time: Int, action: () -> Void)] = []

    init(seed: UInt64, limit: Int?, policy: ProgramPolicy) {
        (random, self.limit, self.policy) = (Seeded(seed: seed), limit, policy)
    }

    var living: [Instance] { instances.filter(\.isAlive) }

    func starts(with value: Value) -> Int { instances.flatMap(\.history).count { $0 == value } }

    func runsNewest(_ instance: Instance) -> Bool {
        instance.values == store.version(instance.prefixes).values
    }

    /// The shared value that a new instance would start with.
    var provenValue: Value {
        store.version([FleetStore.shared]) { store.keys.startingPoint(of: $0)?.revision }.values
            .behavior
    }

    var trace: String { log.suffix(150).map { "\($0.time) \($0.text())\n" }.joined() }

    private func record(_ text: @autoclosure @escaping () -> String) { log.append((now, text)) }

    // MARK: - The operator and the supervisors

    /// The change history keeps the proven values through a compaction.
    func addInstance(region: Int = 0) {
        let (id, keys) = ("\(instances.count)", store.keys)
        let prefixes = [FleetStore.shared, FleetStore.regions[region]]
        let newest = store.version(prefixes)
        let versions = [
            store.version(prefixes) { keys.startingPoint(of: $0)?.revision },
            store.version(prefixes) { keys.proven[$0]?.record.revision },
        ]
        let isValid = newest.values.behavior != .malformed
        let state = State(
            policy, versions: versions.filter { $0.values.behavior != .malformed },
            newest: isValid ? newest : nil,
            rolling: limit.map {
                RollingState(id: id, name: id, prefixes: prefixes, maxUnavailable: $0)
            })
        let instance = Instance(id, region, state)
        instances.append(instance)
        record("\(id) is added to region \(region)")
        step(instance, isValid ? .tick : read(instance))
        notify(instance)
    }

    /// - Parameter isDeletion: whether the change leaves no key with its revision.
    func change(_ prefix: Data = FleetStore.shared, to value: Value, isDeletion: Bool = false) {
        store.keys.revision += 1
        let revision = store.keys.revision
        store.writes.append((revision, prefix, value, isDeletion))
        record(
            "revision \(revision): \(String(decoding: prefix, as: UTF8.self)) \(value), deletion \(isDeletion)"
        )
        reread(prefix)
    }

    func compact() {
        record("compaction")
        store.compacted = store.keys.revision
    }

    func restore(_ backup: FleetStore) {
        record("restore of revision \(backup.keys.revision)")
        let revision = store.keys.revision + 1_000
        store = backup
        commit { $0.revision = revision }
        compact()
        reread()
        for instance in instances where !instance.hasLease {
            after(Self.ttl) { if !instance.hasLease { self.endLease(instance) } }
        }
    }

    func retry() {
        commit { ($0.failure, $0.failureWritten, $0.turns, $0.retry) = (nil, 0, [:], $0.revision) }
    }

    func kill(_ instance: Instance) {
        end(instance)
        after(Self.ttl) { self.endLease(instance) }
    }

    func terminate(_ instance: Instance) {
        guard !instance.isTerminating else { return }
        record("\(instance.id) gets TERM")
        instance.isTerminating = true
        step(instance, .terminating(signal: SIGTERM))
        inProgram(instance, after: instance.isRegistered ? 2_000 : 10) {
            self.step(instance, .exited(143, isCausedByUser: true))
        }
    }

    func freeze(_ instance: Instance, for time: Int) {
        guard instance.backlog == nil else { return }
        record("\(instance.id) freezes for \(time)")
        instance.backlog = []
        if time > Self.ttl { after(Self.ttl) { self.endLease(instance) } }
        after(time) {
            if instance.isAlive { instance.hasLease = true }
            let (events, epoch) = (instance.backlog.take() ?? [], instance.epoch)
            for event in events {
                if case .checked = event, instance.epoch != epoch { continue }
                self.step(instance, event)
            }
            if instance.isTerminating { self.step(instance, .exited(143, isCausedByUser: true)) }
        }
    }

    /// Starts `rollout status --wait`. A success without the change is a violation.
    func watchOutcome() {
        commit { $0.probe = $0.revision }
        watched = (store.keys.probe, store.writes.count)
        reread()
    }

    func outcome(seconds: Int = 300) -> Application.Outcome? {
        watchOutcome()
        run(milliseconds: seconds * 1_000) { self.watched == nil }
        return store.keys.outcome(ofProbe: store.keys.probe)
    }

    private func judgeOutcome() {
        guard let (probe, count) = watched, let outcome = store.keys.outcome(ofProbe: probe) else {
            return
        }
        watched = nil
        guard outcome == .applied else { return }
        let revisions = [probe] + store.writes.dropFirst(count).map(\.revision)
        for instance in living where store.keys.instances[instance.id] != nil {
            let accepted = revisions.map { revision in
                store.version(instance.prefixes) { _ in revision }.values
            }
            if !accepted.contains(where: { $0 == instance.values && $0.behavior.isGood }) {
                violations.append("\(now): the wait succeeds without instance \(instance.id)")
            }
        }
    }

    func run(milliseconds: Int, until isDone: () -> Bool = { false }) {
        let end: Int = now + milliseconds
        while let next = agenda.last, next.time <= end {
            let revision: Int64 = store.keys.revision
            now = agenda.removeLast().time
            next.action()
            if store.keys.revision != revision, isDone() { return }
        }
        now = end
    }

    // MARK: - The store

    private func after(_ delay: Int, _ action: @escaping () -> Void) {
        let index: Int = agenda.firstIndex { $0.time <= now + delay } ?? agenda.count
        agenda.insert((now + delay, action), at: index)
    }

    private func send(
        _ instance: Instance, on channel: String, _ event: @escaping () -> State.Event
    ) {
        let time: Int = max(
            now + random.below(random.chance(5) ? 1_500 : 20), instance.channels[channel] ?? 0)
        instance.channels[channel] = time
        after(time - now) { self.step(instance, event()) }
    }

    private func read(_ instance: Instance) -> State.Event {
        let version = store.version(instance.prefixes)
        return version.values.behavior == .malformed
            ? .invalid("malformed", revision: version.revision) : .values(version)
    }

    private func reread(_ prefix: Data = FleetStore.shared) {
        for instance in living where instance.prefixes.contains(prefix) {
            send(instance, on: "values") { self.read(instance) }
        }
    }

    private func notify(_ instance: Instance) {
        guard limit != nil else { return }
        send(instance, on: "application") { [keys = store.keys] in .rolling(.application(keys)) }
    }

    private func commit(_ change: (inout Application) -> Void) {
        store.keys.revision += 1
        change(&store.keys)
        announce()
    }

    private func announce() {
        living.forEach(notify)
        lostTurns.formUnion(store.keys.lostTurns.keys)
        judgeOutcome()
    }

    private func apply(_ write: Application.Write, of instance: Instance) -> Bool? {
        guard instance.hasLease else { return nil }
        guard store.apply(write) else { return false }
        if instance.isSick, write.failure != write.basis.failure, write.failure != nil {
            violations.append("\(now): the sick instance \(instance.id) records a failure")
        }
        let (status, revision) = (write.status, store.keys.revision)
        record(
            "revision \(revision): \(write.id) \(status.state) at \(status.revision), available \(status.available), failure \(write.failure?.revision ?? 0) \(write.proven.compactMap(\.record))"
        )
        announce()
        return true
    }

    private func endLease(_ instance: Instance) {
        record("\(instance.id) loses its lease")
        instance.hasLease = false
        commit { $0.instances[instance.id] = nil }
    }

    // MARK: - The instances

    private func end(_ instance: Instance) {
        record("\(instance.id) ends")
        instance.isAlive = false
        guard restartsInstances, !instance.isRetired else { return }
        after(random.below(4_000)) { self.addInstance(region: instance.region) }
    }

    private func leave(_ instance: Instance) {
        end(instance)
        commit { keys in
            if !instance.state.losesTurn { keys.turns[instance.id] = nil }
            guard let failure = instance.state.rolling?.unreported else { return }
            (keys.failure, keys.failureWritten) = (failure, keys.revision)
        }
        endLease(instance)
    }

    private func step(_ instance: Instance, _ event: State.Event) {
        guard instance.isAlive, instance.backlog?.append(event) == nil else { return }
        let effects: [State.Effect] = instance.state.step(event, at: .milliseconds(now))
        if let time = instance.state.wakeAt, time != instance.wakeAt {
            instance.wakeAt = time
            after(Int((time / .milliseconds(1)).rounded()) - now) { self.step(instance, .tick) }
        }
        for answer in effects.compactMap({ execute($0, instance) }) { step(instance, answer) }
        mostUnavailable = max(
            mostUnavailable, instances.count { $0.isAlive && !($0.isServing && $0.isRegistered) })
    }

    private func execute(_ effect: State.Effect, _ instance: Instance) -> State.Event? {
        switch effect {
        case .validate(let values):
            return .done(
                values.behavior == .failsCheck ? ProgramExit(lines: ["rejected"], status: 1) : nil)
        case .start(let values, validates: true) where values.behavior == .failsCheck:
            return .done(ProgramExit(lines: ["rejected"], status: 1))
        case .start(let value, _):
            if instance.program != nil { violations.append("two trees at once") }
            return load(value, instance)
        case .reload(let value): return load(value, instance)
        case .stop:
            let isDrained: Bool =
                !instance.isRegistered && .milliseconds(now - instance.withdrawnAt) >= policy.drain
            if instance.isServing, !isDrained { violations.append("stopped while in service") }
            instance.epoch += 1
            instance.isServing = false
            endTree(instance, after: instance.program == .hangs ? 30_000 : random.below(300))
        case .hurry: endTree(instance, after: 2_000)
        case .register(let isRegistered):
            if isRegistered, !instance.isServing { violations.append("registered while unready") }
            send(instance, on: "registration") {
                (instance.isRegistered, instance.withdrawnAt) = (isRegistered, self.now)
                return .rolling(.registered(isRegistered))
            }
        case .reread: send(instance, on: "values") { self.read(instance) }
        case .recall(let failure):
            send(instance, on: "recall") { [self] in
                let values = store.version(instance.prefixes) { _ in failure.revision }.values
                return .rolling(
                    .recalled(
                        failure.revision >= store.compacted ? values : nil,
                        revision: failure.revision))
            }
        case .write(let write) where random.chance(10):
            if random.chance(70) {
                after(random.below(2_000)) { _ = self.apply(write, of: instance) }
            }
            after(500) { self.step(instance, .rolling(.written(isCommitted: nil))) }
        case .write(let write):
            after(random.below(20)) {
                let isCommitted = self.apply(write, of: instance)
                self.send(instance, on: "write") { .rolling(.written(isCommitted: isCommitted)) }
            }
        case .cache(let values): instance.cached.append(values.behavior)
        case .exit: leave(instance)
        case .applied, .failed, .note: break
        }
        return nil
    }

    private func inProgram(_ instance: Instance, after delay: Int, _ action: @escaping () -> Void) {
        after(delay) { [epoch = instance.epoch] in
            if instance.isAlive, instance.epoch == epoch { action() }
        }
    }

    private func endTree(_ instance: Instance, after delay: Int) {
        inProgram(instance, after: delay) {
            (instance.values, instance.epoch) = (nil, instance.epoch + 1)
            self.step(instance, .treeGone(exitStatus: 143))
        }
    }

    private func load(_ values: FleetStore.Values, _ instance: Instance) -> State.Event {
        let value = values.behavior
        (instance.values, instance.epoch) = (values, instance.epoch + 1)
        record("\(instance.id) runs \(values.layers)")
        if let livenessLimit, value == .hangs {
            inProgram(instance, after: livenessLimit) { self.terminate(instance) }
        }
        instance.history.append(value)
        func check(after delay: Int) {
            inProgram(instance, after: delay) {
                instance.isServing = value != .hangs && !instance.isSick
                check(after: 2_500)
                if self.policy.checksReadiness {
                    self.step(instance, .checked(passed: instance.isServing))
                }
            }
        }
        func crash(after delay: Int) {
            inProgram(instance, after: delay) {
                instance.isServing = false
                self.step(instance, .exited(1, isCausedByUser: false))
            }
        }
        switch value {
        case .good, .hangs: check(after: random.below(1_000))
        case .crashes, .malformed, .failsCheck: crash(after: random.below(1_000))
        case .killsKvctl: inProgram(instance, after: 100) { self.kill(instance) }
        case .crashesAfter(let delay):
            check(after: 100)
            crash(after: delay)
        }
        return .done(nil)
    }
}
