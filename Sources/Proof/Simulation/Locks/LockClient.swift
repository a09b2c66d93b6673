import EtcdWire
import MartletLocks
import MartletRaftCore
import MartletReplica

/// A client that locks, gives up, retries at any member with the same lease, unlocks and locks
/// again. Its connections can die silently, and it can leave for good without revoking its lease.
/// The sessions renew and revoke its leases at random.
final class LockClient {
    /// The call for which the client waits.
    private struct Call {
        let store: SimulatedStoreAccess
        let arrival: Microseconds
        let deadline: Microseconds
        var request: SimulatedLockRequest?
    }

    /// How long a member can take a dead connection for a live one.
    private static let maxSilenceMicroseconds: Microseconds = 8_000_000

    private unowned let run: SimulationRun
    private let number: Int
    private var random: RandomStream
    private var call: Call?
    private var lease: Int64?
    /// The granted key, until its deletion is confirmed.
    private var held: LeaderKey?

    init(_ number: Int, in run: SimulationRun, random: RandomStream) {
        self.run = run
        self.number = number
        self.random = random
    }

    func act() {
        let longest: Microseconds = random.chance(500) ? 20_000 : 1_000_000
        run.schedule(.lockClient(number), in: random.draw(1...longest))
        if let call {
            let member: Member = call.store.member
            let isConnected: Bool = call.store.process != nil
            // After the faults, a client waits for as long as it takes.
            if isConnected, let request = call.request, run.healed.contains(member.position),
                run.isServing(member)
            {
                return request.checkProgress()
            }
            guard !isConnected || run.now >= call.deadline, run.phase != .quiet else { return }
            giveUp(call)
            if random.chance(300) { return }
        }
        guard run.phase != .quiet, let position = random.pick(run.reachable) else { return }
        begin(at: run.members[position])
    }

    /// The member learns of it later, and may grant the lock meanwhile.
    private func giveUp(_ call: Call) {
        self.call = nil
        let diesSilently: Bool = run.phase == .faults && random.chance(200)
        let delay: Microseconds =
            diesSilently ? random.draw(1...Self.maxSilenceMicroseconds) : latency()
        call.store.after(max(call.arrival, run.now) - run.now + delay) {
            if let request = call.request { request.cancel() } else { call.store.withdraw() }
        }
    }

    private func latency() -> Microseconds {
        let longest: Microseconds = run.phase == .faults && random.chance(200) ? 1_000_000 : 2_000
        return random.draw(1...longest)
    }

    private func begin(at member: Member) {
        let store = SimulatedStoreAccess(
            run, at: member, client: SimulationRun.client(ofSession: number))
        let delay: Microseconds = latency()
        let patience: Microseconds = random.chance(500) ? 0 : random.draw(UInt64(1)...8_000_000)
        call = Call(store: store, arrival: run.now + delay, deadline: run.now + patience)
        if let held {
            unlock(held, store, in: delay)
        } else if lease != nil || random.chance(100) {
            lock(store, in: delay)
        } else {
            let seconds = Int64(random.draw(6...14))
            store.after(delay) { [self] in
                store.grantLease(seconds: seconds) { [self] result in
                    if endCall(on: store) { lease = try? result.get() }
                }
            }
        }
    }

    /// Returns whether the client still waited for this response.
    private func endCall(on store: SimulatedStoreAccess) -> Bool {
        guard call?.store === store else { return false }
        call = nil
        return true
    }

    private func lock(_ store: SimulatedStoreAccess, in delay: Microseconds) {
        let request = SimulatedLockRequest(lease: lease ?? 0, store) { [unowned self] result in
            guard endCall(on: store) else { return }
            switch result {
            case .success(let grant):
                run.log("lock client \(number) holds token \(grant.leader.revision)")
                held = grant.leader
                run.guarded { () throws(Violation) in
                    try run.lockOracle.granted(
                        lease: grant.leader.lease, token: grant.leader.revision,
                        at: grant.outcome.revision, run.clients.oracle.model)
                }
            case .failure(let failure): if failure.error == .leaseNotFound { lease = nil }
            }
        }
        call?.request = request
        store.after(delay, request.start)
    }

    /// Sends `Resign` or `Unlock`. As in etcd, `Unlock` names only the key, so a delayed one can
    /// delete the next lock on that lease. The client reuses the lease only if none is in flight.
    private func unlock(_ key: LeaderKey, _ store: SimulatedStoreAccess, in delay: Microseconds) {
        run.log("lock client \(number) releases token \(key.revision) at n\(store.member.id)")
        run.lockOracle.released(token: key.revision)
        var deletion = DeleteRangeRequest()
        deletion.key = key.key
        var isHeld = Compare()
        isHeld.key = key.key
        isHeld.target = .create
        isHeld.operand = .createRevision(key.revision)
        let resigns: Bool = random.chance(500)
        let reusable: Int64? = resigns ? lease : lease.take()
        let transaction = TxnRequest(if: resigns ? [isHeld] : [], then: [.deleteRange(deletion)])
        store.after(delay) { [self] in
            store.transact(transaction) { [self] result in
                guard endCall(on: store), case .success = result else { return }
                held = nil
                // A new client then takes this one's place, and nobody reuses a key that is left.
                let leavesForGood: Bool = random.chance(200)
                lease = leavesForGood ? nil : reusable
            }
        }
    }
}
