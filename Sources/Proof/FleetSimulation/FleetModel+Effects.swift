import Glibc
import MartletRollingCore

/// Plays the parts of kvctl's `ProgramRunner` and of the program.
extension FleetModel {
    static let checkInterval: Int = 1_000
    /// A program that hangs ignores TERM, and so takes all of it.
    static let grace: Int = 30_000
    /// Further checks with the same result and values decide nothing, and are left out for speed.
    private static let decisiveChecks: Int = 6

    func step(_ instance: FleetInstance, _ event: State.Event) {
        guard instance.isAlive, instance.backlog?.append(event) == nil else { return }
        if case .values = event { instance.hasReadSinceCheck = true }
        let effects: [State.Effect] = instance.state.step(event, at: .milliseconds(now))
        if let time = instance.state.wakeAt, time != instance.wakeAt {
            instance.wakeAt = time
            after(time.milliseconds - now) { self.step(instance, .tick) }
        }
        for answer in effects.compactMap({ execute($0, instance) }) { step(instance, answer) }
        mostUnavailable = max(mostUnavailable, living.count { !($0.isServing && $0.isRegistered) })
    }

    private func execute(_ effect: State.Effect, _ instance: FleetInstance) -> State.Event? {
        switch effect {
        case .validate(let values) where values.behavior == .failsCheck,
            .start(let values, validates: true) where values.behavior == .failsCheck:
            return .done(ProgramExit(lines: ["rejected"], status: 1))
        case .validate: return .done(nil)
        case .start(let values, _):
            if instance.program != nil { violate("Processes", "two trees at once") }
            instance.wasReloaded = false
            instance.timeToStart = nil
            return load(values, instance, after: instance.machine.startupMilliseconds)
        case .reload(let values):
            promises?.noteInterruption(of: instance)
            instance.wasReloaded = true
            return load(values, instance, after: 0)
        case .stop: stop(instance)
        case .hurry:
            promises?.noteShortGrace(of: instance)
            endTree(instance, after: ProgramPolicy.stuckGrace.milliseconds)
        case .register(let isRegistered):
            if isRegistered, !isReady(instance) { violate("Registration", "while unready") }
            send(instance, on: .registration) {
                instance.isRegistered = isRegistered
                instance.withdrawnAt = self.now
                return .rolling(.registered(isRegistered))
            }
        case .recall(let failure):
            send(instance, on: .recall) { [self] in
                let revision: Int64 = failure.revision
                let values: FleetValues = store.version(for: instance.machine, at: revision).values
                return .rolling(
                    .recalled(revision >= store.compacted ? values : nil, revision: revision))
            }
        case .readProven(let records):
            instance.provenReads += 1
            send(instance, on: .proven) { [self, read = instance.provenReads] in
                // As in kvctl, a later read cancels this one.
                guard read == instance.provenReads else { return .tick }
                return .rolling(.proven(store.version(instance.prefixes) { records[$0]?.revision }))
            }
        case .write(let write): submit(write, of: instance)
        case .cache(let values):
            instance.cached.append(values.behavior)
            if instance.machine.cache != nil { instance.machine.cache = values }
        case .failed(_, let revision):
            let values: FleetValues = store.version(for: instance.machine, at: revision).values
            guard !values.stagedRevisions.isEmpty else { break }
            promises?.noteStop(of: values)
            endCanary()
        case .leave: leaveApplication(instance)
        case .exit: leave(instance)
        case .note(let text, _): record("\(instance.id) says: \(text)")
        case .applied: break
        }
        return nil
    }

    private func submit(_ write: Application.Write, of instance: FleetInstance) {
        if hasNetworkFaults, random.chance(10) {
            if random.chance(70) {
                after(random.below(2_000)) { _ = self.apply(write, of: instance) }
            }
            return after(500) { self.step(instance, .rolling(.written(isCommitted: nil))) }
        }
        after(random.below(20)) {
            let isCommitted: Bool? = self.apply(write, of: instance)
            self.send(instance, on: .write) { .rolling(.written(isCommitted: isCommitted)) }
        }
    }

    // MARK: - The program

    func inProgram(_ instance: FleetInstance, after delay: Int, _ action: @escaping () -> Void) {
        after(delay) { [epoch = instance.epoch] in
            if instance.isAlive, instance.epoch == epoch { action() }
        }
    }

    /// A program is ready until it has failed three checks.
    private func isReady(_ instance: FleetInstance) -> Bool {
        let hasServed: Bool = instance.servingChangedAt > instance.loadedAt
        return instance.isServing
            || (hasServed && now - instance.servingChangedAt < 2 * Self.checkInterval)
    }

    private func setServing(_ isServing: Bool, _ instance: FleetInstance) {
        if isServing != instance.isServing { instance.servingChangedAt = now }
        instance.isServing = isServing
    }

    private func stop(_ instance: FleetInstance) {
        let isDrained: Bool =
            !instance.isRegistered && .milliseconds(now - instance.withdrawnAt) >= policy.drain
        let othersServe: Bool = store.keys.statuses(except: instance.id).contains(
            where: \.available)
        if policy.registers, instance.isServing, !isDrained, othersServe {
            violate("Registration", "stopped while in service")
        }
        promises?.noteInterruption(of: instance)
        instance.epoch += 1
        setServing(false, instance)
        endTree(instance, after: instance.program == .hangs ? Self.grace : random.below(300))
    }

    private func endTree(_ instance: FleetInstance, after delay: Int) {
        inProgram(instance, after: delay) {
            instance.values = nil
            instance.epoch += 1
            self.step(instance, .treeGone(exitStatus: 128 + SIGTERM))
        }
    }

    private func load(_ values: FleetValues, _ instance: FleetInstance, after startup: Int)
        -> State.Event
    {
        instance.values = values
        instance.loadedAt = now
        instance.hasServedSinceLoad = false
        instance.hangsAt = values.behavior == .hangs ? now : .max
        instance.epoch += 1
        instance.history.append(values.behavior)
        record("\(instance.id) runs \(values.layers)")
        promises?.noteLoad(of: values.behavior, by: instance)
        // In the README's mode, a program counts as ready once started.
        if !policy.checksReadiness, !policy.registers {
            setServing(true, instance)
            inProgram(instance, after: policy.minimumUptime.milliseconds) {
                self.promises?.noteCheck(of: instance, hasResponded: false)
            }
        }
        let delay: Int = startup + 100 + random.below(900)
        let failsHere: Bool =
            instance.machine.failsNextStart || instance.machine.unsupported == values.behavior
        switch failsHere ? .crashes : values.behavior {
        case .good, .hangs: check(instance, after: delay)
        case .hangsAfter(let uptime):
            instance.hangsAt = now + delay + uptime
            check(instance, after: delay)
        case .crashes, .malformed, .failsCheck: crash(instance, after: delay)
        case .killsKvctl: inProgram(instance, after: 100) { self.kill(instance) }
        case .crashesAfter(let uptime):
            check(instance, after: 100)
            crash(instance, after: uptime)
        }
        instance.machine.failsNextStart = false
        return .done(nil)
    }

    /// - Parameter repeats: how often kvctl has seen the last result.
    private func check(_ instance: FleetInstance, after delay: Int, repeats: Int = 0) {
        inProgram(instance, after: delay) { [self] in
            guard let value = instance.program else { preconditionFailure("no program runs") }
            let hangs: Bool = now >= instance.hangsAt || value == instance.machine.hangsWith
            let serves: Bool = !hangs && !instance.machine.isSick
            let seen: Int = serves == instance.isServing ? repeats : 0
            setServing(serves, instance)
            if serves {
                instance.hasServedSinceLoad = true
                instance.timeToStart = instance.timeToStart ?? now - instance.loadedAt
            }
            // Those who declare liveness have a health path that waits for its database.
            let hasResponded: Bool = serves || (!hangs && !policy.checksLiveness)
            promises?.noteCheck(of: instance, hasResponded: hasResponded)
            check(
                instance, after: Self.checkInterval, repeats: instance.backlog == nil ? seen + 1 : 0
            )
            if policy.checksLiveness {
                step(instance, .checkedLiveness(problem: hangs ? "it hangs" : nil))
            }
            if policy.checksReadiness, seen < Self.decisiveChecks || instance.hasReadSinceCheck {
                instance.hasReadSinceCheck = false
                step(
                    instance,
                    .checked(problem: serves ? nil : "it fails", hasResponded: hasResponded))
            }
            checkLiveness(of: instance)
        }
    }

    private func crash(_ instance: FleetInstance, after delay: Int) {
        inProgram(instance, after: delay) { self.exit(instance, status: 1) }
    }

    func exit(_ instance: FleetInstance, status: Int32) {
        instance.epoch += 1
        setServing(false, instance)
        promises?.noteCrash(of: instance)
        step(instance, .exited(status, isCausedByUser: false))
    }
}

extension Duration {
    var milliseconds: Int { Int((self / .milliseconds(1)).rounded()) }
}
