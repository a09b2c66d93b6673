import ClientCommand
import TestSupport

@testable import kvctl

/// Instances of `ProgramState` with simulated programs and a simulated store. Messages are delayed,
/// and writes lose their responses, fail or arrive late.
final class FleetModel {
    enum Value: Hashable, Sendable {
        case good(Int)
        case crashes, hangs, killsKvctl
        /// It becomes ready, and crashes after this many milliseconds.
        case crashesAfter(Int)
    }

    typealias State = ProgramState<Value>

    final class Instance {
        let id: String
        var state: State
        var program: Value?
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

        init(_ id: String, _ state: State) { (self.id, self.state) = (id, state) }
    }

    var random: Seeded
    private(set) var instances: [Instance] = []
    private(set) var store: Application = Application(revision: 1)
    private(set) var now: Int = 0
    private(set) var violations: [String] = []
    /// The largest number of instances that were out of service together.
    var mostUnavailable: Int = 0
    var compacted: Int64 = 0
    private let limit: Int?
    private let policy: ProgramPolicy
    private var values: [(revision: Int64, value: Value)] = [(1, .good(0))]
    private var newestKey: Int64 = 1
    /// The earliest action is the last.
    private var agenda: [(time: Int, action: () -> Void)] = []

    init(seed: UInt64, limit: Int?, policy: ProgramPolicy) {
        (random, self.limit, self.policy) = (Seeded(seed: seed), limit, policy)
    }

    var living: [Instance] { instances.filter(\.isAlive) }

    func starts(with value: Value) -> Int { instances.flatMap(\.history).count { $0 == value } }

    // MARK: - The operator

    func addInstance() {
        let id: String = "\(instances.count)"
        let rolling: RollingState<Value>? = limit.map {
            RollingState(id: id, name: id, maxUnavailable: $0)
        }
        let instance: Instance = Instance(
            id, State(policy, first: version(at: store.revision), rolling: rolling))
        instances.append(instance)
        step(instance, .tick)
        notify(instance)
    }

    /// - Parameter isDeletion: whether the change leaves no key with its revision.
    func change(to value: Value, isDeletion: Bool = false) {
        store.revision += 1
        values.append((store.revision, value))
        if !isDeletion { newestKey = store.revision }
        reread()
    }

    func retry() {
        commit { ($0.failure, $0.failureWritten, $0.turns, $0.retry) = (nil, 0, [:], $0.revision) }
    }

    func kill(_ instance: Instance) {
        instance.isAlive = false
        after(10_000) { self.commit { $0.instances[instance.id] = nil } }
    }

    /// `rollout status --wait`.
    func outcome(seconds: Int = 200) -> RolloutWait.Outcome? {
        commit { $0.probe = $0.revision }
        reread()
        run(milliseconds: seconds * 1_000) { self.store.outcome(ofProbe: self.store.probe) != nil }
        return store.outcome(ofProbe: store.probe)
    }

    func run(milliseconds: Int, until isDone: () -> Bool = { false }) {
        let end: Int = now + milliseconds
        while let next = agenda.last, next.time <= end {
            let revision: Int64 = store.revision
            now = agenda.removeLast().time
            next.action()
            if store.revision != revision, isDone() { return }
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

    private func version(at revision: Int64) -> State.Version {
        let value: Value = values.last { $0.revision <= revision }?.value ?? .good(0)
        return State.Version(
            values: value, revision: revision, changedAt: newestKey <= revision ? newestKey : 1)
    }

    private func reread() {
        for instance in living {
            send(instance, on: "values") { .values(self.version(at: self.store.revision)) }
        }
    }

    private func notify(_ instance: Instance) {
        if limit != nil { send(instance, on: "application") { [store] in .application(store) } }
    }

    private func commit(_ change: (inout Application) -> Void) {
        store.revision += 1
        change(&store)
        living.forEach(notify)
    }

    private func apply(_ write: Application.Write, of id: String) -> Bool {
        let written: [Int64] =
            store.instances.values.map(\.written) + store.turns.values + [store.probe, store.retry]
        guard store.instances[id]?.written == write.basis.instances[id]?.written,
            store.failureWritten == write.basis.failureWritten,
            !write.isClaim || written.allSatisfy({ $0 <= write.basis.revision })
        else { return false }
        commit { store in
            store.instances[id] = (write.status, store.revision)
            store.turns[id] = write.status.state == .updating ? store.revision : nil
            for turn in write.removedTurns { store.turns[turn] = nil }
            guard write.failure != store.failure else { return }
            (store.failure, store.failureWritten) = (
                write.failure, write.failure == nil ? 0 : store.revision
            )
        }
        return true
    }

    // MARK: - The instances

    private func step(_ instance: Instance, _ event: State.Event) {
        guard instance.isAlive else { return }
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
        case .start(let value):
            if instance.program != nil { violations.append("two trees at once") }
            return load(value, instance)
        case .reload(let value): return load(value, instance)
        case .stop:
            let isDrained: Bool =
                !instance.isRegistered && .milliseconds(now - instance.withdrawnAt) >= policy.drain
            if instance.isServing, !isDrained { violations.append("stopped while in service") }
            instance.epoch += 1
            instance.isServing = false
            endTree(instance, after: instance.program == .hangs ? 1_000_000 : random.below(300))
        case .hurry: endTree(instance, after: 2_000)
        case .register(let isRegistered):
            if isRegistered, !instance.isServing { violations.append("registered while unready") }
            send(instance, on: "registration") {
                (instance.isRegistered, instance.withdrawnAt) = (isRegistered, self.now)
                return .registered(isRegistered)
            }
        case .findFallbacks: return .fallbacks([])
        case .recall(let failure):
            send(instance, on: "recall") { [self] in
                .recalled(
                    .init(
                        revision: failure.revision,
                        failed: failure.revision > compacted
                            ? version(at: failure.revision).values : nil,
                        good: failure.goodRevision > compacted
                            ? [version(at: failure.goodRevision)] : []))
            }
        case .write(let write) where random.chance(10):
            if random.chance(70) {
                after(random.below(2_000)) { _ = self.apply(write, of: instance.id) }
            }
            after(500) { self.step(instance, .written(.unknown)) }
        case .write(let write):
            after(random.below(20)) {
                let isCommitted: Bool = self.apply(write, of: instance.id)
                self.send(instance, on: "write") { .written(isCommitted ? .committed : .conflict) }
            }
        case .cache(let value): instance.cached.append(value)
        case .exit: kill(instance)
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
            (instance.program, instance.epoch) = (nil, instance.epoch + 1)
            self.step(instance, .treeGone)
        }
    }

    private func load(_ value: Value, _ instance: Instance) -> State.Event {
        (instance.program, instance.epoch) = (value, instance.epoch + 1)
        instance.history.append(value)
        func check(after delay: Int) {
            inProgram(instance, after: delay) {
                instance.isServing = value != .hangs
                check(after: 2_500)
                if self.policy.hasCheck {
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
        case .crashes: crash(after: random.below(1_000))
        case .killsKvctl: inProgram(instance, after: 100) { self.kill(instance) }
        case .crashesAfter(let delay):
            check(after: 100)
            crash(after: delay)
        }
        return .delivered(nil)
    }
}
