import DurableLog
import KVCore
import RaftCore
import Replica

/// Worlds that end in a disaster, and the one that an operator begins with a directory that is left.
///
/// Whoever's log ends last has all that was acknowledged. Any other will do as well, as far as it goes.
extension World {
    /// What the survivors of this moment are made into; nil where it doesn't come to that.
    func restoredWorld() -> World? {
        // A state that changed by itself may be in anybody's snapshots.
        guard scenario.endsInDisaster, violation == nil, !members.contains(where: \.wasSpoiled)
        else { return nil }
        var restored: World?
        guarded { () throws(Violation) in
            var survivors = try openSurvivors()
            guard let newest = survivors.indices.max(by: { survivors[$0] < survivors[$1] }) else {
                return
            }
            guard canon.last.index <= survivors[newest].last.index else {
                throw Violation(
                    "Restoration",
                    "\(canon.last.label) is committed, and no directory that is left has it")
            }
            let position = faults.random.chance(700) ? newest : faults.random.index(survivors.count)
            tell(
                "all is lost but n\(survivors[position].member)'s directory, which is restored")
            restored = try world(restoredFrom: &survivors[position])
        }
        return restored
    }

    private struct Survivor {
        var member: MemberID
        var recovered: RecoveredReplica
        /// Where its log begins, and each entry.
        var log: [LogPosition]
        var last: LogPosition { log[log.count - 1] }

        /// As the tool that restores says: the highest term wins, then the highest entry.
        static func < (a: Survivor, b: Survivor) -> Bool {
            (a.last.term, a.last.index) < (b.last.term, b.last.index)
        }
    }

    /// What is on the disks that are whole, if all lose power now.
    private func openSurvivors() throws(Violation) -> [Survivor] {
        var survivors: [Survivor] = []
        for member in members where member.isTrustworthy && !member.condition.isHalted {
            var disk = powerProbe.afterLoss(member.disk)
            do throws(LogError) {
                let recovered = try RecoveredReplica.open(
                    &disk, identity: member.identity, limits: scenario.settings.store,
                    pieces: scenario.settings.snapshotPieces)
                let log = recovered.logPositions
                // Who has joined and heard nothing yet has nothing.
                guard log[0] != .joining else { continue }
                survivors.append(Survivor(member: member.id, recovered: recovered, log: log))
            } catch {
                throw Violation("Restoration", "n\(member.id)'s directory is of no use: \(error)")
            }
        }
        return survivors
    }

    private func world(restoredFrom survivor: inout Survivor) throws(Violation) -> World? {
        var model = try expectation(of: survivor)
        // Far beyond 32 bits, as in stores that earlier releases restored.
        let bump: Int64 = 64_311_400_000_000
        let revision = model.revision + bump
        // Where revisions begin near the largest that there may be (`Genesis`), no room is left.
        guard revision <= 1 << 62 else { return nil }
        var next = Scenario(successorOf: scenario, seed: faults.random.next())
        let state: RestoredState
        do {
            let store = try survivor.recovered.wholeState()
            guard store.revision == model.revision else {
                throw Violation(
                    "Restoration",
                    "n\(survivor.member) had revision \(model.revision), and \(store.revision) is left"
                )
            }
            state = try store.restored(
                bumpingRevisionBy: UInt64(bump), membership: next.founders(isRestored: true),
                tokenSecret: [UInt8](repeating: 1, count: AuthState.tokenSecretBytes))
        } catch let violation as Violation {
            throw violation
        } catch {
            throw Violation("Restoration", "n\(survivor.member) can't be restored: \(error)")
        }
        model.restore(
            at: revision, quota: next.settings.store.quotaBytes,
            recordedQuota: scenario.settings.store.quotaBytes)
        next.genesis = Genesis(restored: state, model: model, firstCall: clients.newID())
        try interruptRestoration(next)
        return World(seed: seed, scenario: next)
    }

    /// What a survivor's whole log comes to, known as committed or not.
    private func expectation(of survivor: Survivor) throws(Violation) -> Model {
        var model = scenario.genesis.model(scenario.settings.store)
        let log = survivor.log
        for index in scenario.genesis.position.index + 1..<survivor.last.index + 1 {
            // What is compacted was committed.
            let own = index > log[0].index ? log[Int(index - log[0].index)] : nil
            guard let position = own ?? canon.position(at: index) else {
                throw Violation("Restoration", "a snapshot covers \(index), which isn't committed")
            }
            do {
                let envelope = try Envelope(decoding: entryBytes(position))
                _ = try model.apply(envelope, term: position.term)
            } catch {
                throw Violation("Restoration", "entry \(position.label) can't be read: \(error)")
            }
        }
        return model
    }

    /// The power may fail in the middle: what is there then counts as nothing, or is complete.
    private func interruptRestoration(_ scenario: Scenario) throws(Violation) {
        var disk = SimulatedDisk(random: faults.random.forked(faults.random.next()))
        disk.powerFailsAtCall = faults.random.draw(1...12)
        let identity = DirectoryIdentity(
            clusterID: Self.clusterID, memberID: 1, directoryID: DirectoryID(high: seed, low: 0))
        do throws(LogError) {
            do throws(LogError) {
                try scenario.genesis.write(
                    to: &disk, identity: identity, membership: scenario.founders(isRestored: true),
                    settings: scenario.settings.log)
            } catch {
                guard disk.hasLostPower else { throw error }
            }
            disk.crash()
            disk.endPowerFailure()
            guard try DirectoryIdentity.load(from: &disk) != nil else { return }
            _ = try RecoveredReplica.open(
                &disk, identity: identity, limits: scenario.settings.store,
                pieces: scenario.settings.snapshotPieces)
        } catch {
            throw Violation(
                "Restoration", "what an interrupted restore left can't be used: \(error)")
        }
    }
}

extension Scenario {
    /// A short one for the world after a disaster, with the keys of the one before.
    fileprivate init(successorOf former: Scenario, seed: UInt64) {
        self.init(withFaults: seed)
        faultMicroseconds = min(faultMicroseconds, 10_000_000)
        endsInDisaster = false
        learners = 0
        settings.store = StoreLimits()
        // Few vote at first: no quorum would be left whole.
        disk.rots = false
        // The first release can't restore.
        machine.upgradeEveryMicroseconds = 0
        work.keys = former.work.keys
        work.hasRules = former.work.hasRules
        // An order is looked for of keys that begin empty.
        if work.singleKeysOnly {
            work.singleKeysOnly = false
            work.weights = CallWeights()
        }
        work.weights.users = former.work.weights.users
    }

    /// The members that a cluster begins with: after a restore one votes, and the others when they have
    /// caught up.
    func founders(isRestored: Bool) -> MembershipRecord {
        MembershipRecord(
            members: (1...members + learners).map {
                .init(
                    id: MemberID($0), peerURLs: ["http://n\($0)"],
                    role: $0 > members ? .learner : isRestored && $0 > 1 ? .staging : .voter)
            }, removedIDs: [])
    }
}
