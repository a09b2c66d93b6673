import FoundationEssentials
import MartletRollingCore
import MartletTestSupport

/// Instances of `ProgramState` with simulated programs, supervisors and a store. Times are in
/// milliseconds.
final class FleetModel {
    typealias State = FleetInstance.State

    static let ttl: Int = 10_000

    let limit: Int?
    var isLimitPercentage: Bool = false
    let policy: ProgramPolicy
    var random: Seeded
    /// Whether some messages are slow, and writes lose their responses, fail or arrive late.
    var hasNetworkFaults: Bool = true
    /// Whether machines can fall sick during a trial, which then rightly fails.
    var hasOutages: Bool = false
    var restartsInstances: Bool = false
    /// The shortest time until a supervisor restarts an instance.
    var restartDelay: Int = 0
    /// A supervisor ends an instance whose program has not served for this long.
    var livenessLimit: Int?

    var instances: [FleetInstance] = []
    var living: [FleetInstance] = []
    var store = FleetStore()
    var promises: Promises?
    var violations: [FleetViolation] = []
    var excuses: Set<FleetExcuse> = []
    /// The largest number of instances that were out of service together.
    var mostUnavailable: Int = 0
    var lostTurns: Set<String> = []
    private(set) var now: Int = 0
    private var log: [(time: Int, text: () -> String)] = []
    /// The revision at which a pipeline began to wait, and the number of writes before it.
    private var watched: (revision: Int64, writes: Int)?
    private var restoredAt: Int64 = 0
    /// The earliest action is the last.
    private var scheduled: [(time: Int, action: () -> Void)] = []

    /// - Parameter limit: `--max-unavailable`; nil without an application.
    init(seed: UInt64, limit: Int?, policy: ProgramPolicy) {
        random = Seeded(seed: seed)
        self.limit = limit
        self.policy = policy
    }

    func starts(with value: FleetValue) -> Int {
        instances.flatMap(\.history).count { $0 == value }
    }

    func runsNewest(_ instance: FleetInstance) -> Bool {
        instance.values == store.version(for: instance.machine).values
    }

    /// The shared value that a new instance would start with.
    var provenValue: FleetValue { store.startingVersion(for: FleetMachine()).values.layers[0] }

    var events: [String] { log.map { "\($0.time) \($0.text())" } }
    var trace: String { events.suffix(150).joined(separator: "\n") }

    func record(_ text: @autoclosure @escaping () -> String) { log.append((now, text)) }

    func violate(_ check: String, _ detail: String) {
        record("VIOLATION of \(check): \(detail)")
        violations.append(FleetViolation(check: check, detail: detail))
    }

    func result(listener: ((String) -> Void)?) -> FleetResult {
        if let listener { events.forEach(listener) }
        return FleetResult(violation: violations.first, excuses: excuses)
    }

    // MARK: - Time

    func after(_ delay: Int, _ action: @escaping () -> Void) {
        let index: Int = scheduled.firstIndex { $0.time <= now + delay } ?? scheduled.count
        scheduled.insert((now + delay, action), at: index)
    }

    /// - Parameter isDone: is asked after each write.
    func run(milliseconds: Int, until isDone: () -> Bool = { false }) {
        let end: Int = now + milliseconds
        while let next = scheduled.last, next.time <= end {
            let revision: Int64 = store.keys.revision
            now = scheduled.removeLast().time
            next.action()
            if store.keys.revision != revision, isDone() { return }
        }
        now = end
    }

    /// Drops the pending actions, which keep the model alive.
    func finish() { scheduled = [] }

    // MARK: - The operator

    /// Also aborts a canary.
    ///
    /// - Parameter isDeletion: whether the change leaves no key with its revision.
    func change(_ prefix: Data = FleetStore.shared, to value: FleetValue, isDeletion: Bool = false)
    {
        endCanary()
        store.keys.revision += 1
        let revision: Int64 = store.keys.revision
        store.writes.append((revision, prefix, value, isDeletion))
        let name = String(decoding: prefix, as: UTF8.self)
        record("revision \(revision): \(name) \(value), deletion \(isDeletion)")
        reread(prefix)
        promises?.noteWrite()
    }

    func stage(_ value: FleetValue) {
        store.keys.revision += 1
        store.canary = (value, store.keys.revision..<Int64.max)
        record("a canary stages \(value)")
        reread()
        promises?.noteWrite()
    }

    func endCanary() {
        guard let revisions = store.canary?.revisions, revisions.upperBound == .max else { return }
        store.keys.revision += 1
        let staged: Range<Int64> = revisions.lowerBound..<store.keys.revision
        store.canary?.revisions = staged
        record("the canary ends")
        reread()
    }

    func compact() {
        record("compaction")
        store.compacted = store.keys.revision
    }

    func restore(_ backup: FleetStore) {
        record("restore of revision \(backup.keys.revision)")
        let revision: Int64 = store.keys.revision + 1_000
        store = backup
        restoredAt = revision
        commit { $0.revision = revision }
        compact()
        reread()
        for instance in instances where !instance.hasLease {
            after(Self.ttl) { if !instance.hasLease { self.endLease(instance) } }
        }
    }

    func retry(skipsUnready: Bool = false) {
        record("retry, skipping unready instances: \(skipsUnready)")
        commit {
            $0.failure = nil
            $0.failureWritten = 0
            $0.turns = [:]
            $0.retry = $0.revision
            if skipsUnready { $0.skip = $0.revision }
        }
    }

    /// Runs the command that the status prints. Returns false if it prints none.
    func retryIfAdvised() -> Bool {
        let keys: Application = store.keys
        guard keys.stopReason != nil || keys.stall != nil else { return false }
        retry(skipsUnready: keys.stopReason == nil && keys.waitsForUnready)
        return true
    }

    /// Starts `rollout status --wait`. A success without the change is a violation.
    func watchOutcome() {
        watched = (store.keys.revision, store.writes.count)
        judgeOutcome()
    }

    func outcome(seconds: Int = 300) -> Application.Outcome? {
        let revision: Int64 = store.keys.revision
        watchOutcome()
        run(milliseconds: seconds * 1_000) { self.watched == nil }
        return outcome(ofValuesAt: revision)
    }

    /// As `ApplicationProgress`.
    private func outcome(ofValuesAt revision: Int64) -> Application.Outcome? {
        let informed: [FleetInstance] = instances.filter { instance in
            guard let seen = store.keys.instances[instance.id]?.status.seen else { return false }
            return seen >= revision
                || store.version(for: instance.machine, at: seen).values
                    == store.version(for: instance.machine, at: revision).values
        }
        return store.keys.outcome(knownTo: Set(informed.map(\.id)))
    }

    private func judgeOutcome() {
        guard let (start, count) = watched, let outcome = outcome(ofValuesAt: start) else { return }
        watched = nil
        guard outcome == .applied else { return }
        let revisions: [Int64] = [start] + store.writes.dropFirst(count).map(\.revision)
        // A wait cannot tell that a status comes from a backup. The manual states that limit.
        for instance in living where store.keys.instances[instance.id]?.written ?? 0 > restoredAt {
            let accepted: [FleetValues] = revisions.map {
                store.version(for: instance.machine, at: $0).values
            }
            if !accepted.contains(where: { $0 == instance.values && $0.behavior.isGood }) {
                violate("Wait", "it succeeds without instance \(instance.id)")
            }
        }
    }

    // MARK: - The store

    func send(
        _ instance: FleetInstance, on channel: FleetInstance.Channel,
        _ event: @escaping () -> State.Event
    ) {
        let isSlow: Bool = hasNetworkFaults && random.chance(5)
        let arrival: Int = now + random.below(isSlow ? 1_500 : 20)
        let time: Int = max(arrival, instance.channels[channel] ?? 0)
        instance.channels[channel] = time
        after(time - now) { self.step(instance, event()) }
    }

    func read(_ instance: FleetInstance) -> State.Event {
        let version: FleetStore.Version = store.version(for: instance.machine)
        return version.values.behavior == .malformed
            ? .invalid("malformed", revision: version.revision) : .values(version)
    }

    private func reread(_ prefix: Data = FleetStore.shared) {
        for instance in living where instance.prefixes.contains(prefix) {
            send(instance, on: .values) { self.read(instance) }
        }
    }

    func notify(_ instance: FleetInstance) {
        guard limit != nil else { return }
        send(instance, on: .application) { [keys = store.keys] in .rolling(.application(keys)) }
    }

    func commit(_ change: (inout Application) -> Void) {
        store.keys.revision += 1
        change(&store.keys)
        announce()
    }

    private func announce() {
        living.forEach(notify)
        lostTurns.formUnion(store.keys.lostTurns.keys)
        judgeOutcome()
    }

    func apply(_ write: Application.Write, of instance: FleetInstance) -> Bool? {
        guard instance.hasLease, !instance.hasLeft else { return nil }
        guard store.apply(write) else { return false }
        let status: Application.Instance = write.status
        let revision: Int64 = store.keys.revision
        record(
            "revision \(revision): \(write.id) \(status.state) at \(status.revision), available "
                + "\(status.available), failure \(write.failure?.revision ?? 0), proven "
                + "\(write.proven.compactMap(\.record).map { ($0.revision, $0.isOpen) })")
        if let failure = write.failure, failure != write.basis.failure {
            if instance.machine.isSick, write.removedTurns.isEmpty, !hasOutages {
                violate("A verdict", "the sick instance \(instance.id) records a failure")
            }
            promises?.noteStop(
                of: store.version(for: instance.machine, at: failure.revision).values)
        }
        promises?.noteStatusWrite(of: instance)
        announce()
        return true
    }

    func endLease(_ instance: FleetInstance) {
        record("\(instance.id) loses its lease")
        instance.hasLease = false
        commit { $0.instances[instance.id] = nil }
    }
}
