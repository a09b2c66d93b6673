import Glibc
import MartletRollingCore

/// How instances begin and end.
extension FleetModel {
    /// - Parameter offlineFor: how long it cannot reach the store, so that it starts from its cache.
    @discardableResult
    func addInstance(on machine: FleetMachine = FleetMachine(), offlineFor: Int = 0)
        -> FleetInstance
    {
        let id: String = "\(instances.count)"
        let newest: FleetStore.Version = store.version(for: machine)
        var versions: [FleetStore.Version] =
            machine.cache.map { [.init(values: $0, revision: 0, changedAt: 0)] } ?? []
        if offlineFor == 0 {
            versions.insert(store.startingVersion(for: machine), at: 0)
            versions.append(
                store.version(machine.prefixes) { store.keys.proven[$0]?.record.revision })
        }
        let isValid: Bool = newest.values.behavior != .malformed
        let state = State(
            policy, versions: versions.filter { $0.values.behavior != .malformed },
            newest: isValid && offlineFor == 0 ? newest : nil,
            rolling: limit.map {
                RollingState(
                    id: id, name: id, prefixes: machine.prefixes,
                    limit: isLimitPercentage ? .percentage($0) : .count($0), policy: policy)
            })
        let instance = FleetInstance(id, machine, state)
        instance.servingChangedAt = now
        instance.isRegistered = !policy.registers
        instances.append(instance)
        living.append(instance)
        record("\(id) is added to region \(machine.region)")
        if offlineFor > 0 {
            instance.hasLease = false
            after(offlineFor) { instance.hasLease = true }
            for channel: FleetInstance.Channel in [.values, .application, .registration] {
                instance.channels[channel] = now + offlineFor
            }
            step(instance, .tick)
            send(instance, on: .values) { self.read(instance) }
        } else {
            if !isValid { step(instance, read(instance)) }
            step(instance, .rolling(.application(store.keys)))
        }
        notify(instance)
        return instance
    }

    func kill(_ instance: FleetInstance) {
        end(instance)
        after(Self.ttl) { self.endLease(instance) }
    }

    func terminate(_ instance: FleetInstance) {
        guard !instance.isTerminating else { return }
        record("\(instance.id) gets TERM")
        instance.isTerminating = true
        if !policy.registers { instance.isRegistered = false }
        step(instance, .terminating(signal: SIGTERM))
        let drain: Int = instance.isRegistered ? 2_000 : 10
        after(drain) { self.step(instance, .drained) }
        inProgram(instance, after: drain + instance.machine.shutdownMilliseconds) {
            self.step(instance, .exited(128 + SIGTERM, isCausedByUser: true))
        }
    }

    func freeze(_ instance: FleetInstance, for time: Int) {
        guard instance.backlog == nil else { return }
        record("\(instance.id) freezes for \(time)")
        instance.backlog = []
        if time > Self.ttl { after(Self.ttl) { self.endLease(instance) } }
        after(time) {
            if instance.isAlive { instance.hasLease = true }
            let epoch: Int = instance.epoch
            for event in instance.backlog.take() ?? [] {
                if case .checked = event, instance.epoch != epoch { continue }
                self.step(instance, event)
            }
            guard instance.isTerminating else { return }
            self.step(instance, .exited(128 + SIGTERM, isCausedByUser: true))
        }
    }

    func checkLiveness(of instance: FleetInstance) {
        guard let livenessLimit, !instance.isServing else { return }
        if now - instance.servingChangedAt >= livenessLimit { terminate(instance) }
    }

    /// kvctl exits in an orderly way.
    func leave(_ instance: FleetInstance) {
        end(instance)
        leaveApplication(instance)
    }

    func leaveApplication(_ instance: FleetInstance) {
        guard !exchange(&instance.hasLeft, with: true) else { return }
        commit { keys in
            if !instance.state.losesTurn { keys.turns[instance.id] = nil }
            guard let failure = instance.state.rolling?.unreported else { return }
            keys.failure = failure
            keys.failureWritten = keys.revision
        }
        endLease(instance)
    }

    private func end(_ instance: FleetInstance) {
        record("\(instance.id) ends")
        promises?.noteEnd(of: instance)
        instance.isAlive = false
        living.removeAll { $0 === instance }
        guard restartsInstances, !instance.isRetired else { return }
        after(restartDelay + random.below(4_000)) { self.addInstance(on: instance.machine) }
    }
}
