import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Disaster recovery: all data directories but one are lost, and a second run starts from its
/// restore.
///
/// The member with the most recent log must have every acknowledged write. Any other member can be
/// restored too, up to the end of its log.
extension SimulationRun {
    /// Restores one of the current directories and returns the run that starts from it, or nil if
    /// this run has no disaster.
    func restoredRun() -> SimulationRun? {
        // Skip runs with state corruption, which may have spread to any member's snapshots.
        guard scenario.endsInDisaster, violation == nil,
            !Exemption.restorationWithCorruption.applies(if: members.contains(where: \.wasCorrupt))
        else { return nil }
        var restored: SimulationRun?
        guarded { () throws(Violation) in
            var survivors = try openSurvivors()
            guard let newest = survivors.indices.max(by: { survivors[$0] < survivors[$1] }) else {
                return
            }
            guard committedHistory.last.index <= survivors[newest].last.index else {
                throw Violation(
                    "Restoration",
                    "\(committedHistory.last.label) is committed, but no surviving directory has it"
                )
            }
            let position = faults.random.chance(700) ? newest : faults.random.index(survivors.count)
            log(
                """
                all directories are lost except n\(survivors[position].member)'s, which is \
                restored
                """
            )
            restored = try makeRun(restoredFrom: &survivors[position])
        }
        return restored
    }

    private struct Survivor {
        var member: MemberID
        var recovered: RecoveredReplica
        /// The log's base, followed by the position of each entry.
        var log: [LogPosition]
        var last: LogPosition { log[log.count - 1] }

        /// Orders logs as kvctl advises: by the last entry's term, then by its index.
        static func < (a: Survivor, b: Survivor) -> Bool {
            (a.last.term, a.last.index) < (b.last.term, b.last.index)
        }
    }

    /// Recovers each intact disk as if it lost power now.
    private func openSurvivors() throws(Violation) -> [Survivor] {
        var survivors: [Survivor] = []
        for member in members where member.isTrustworthy && !member.condition.isHalted {
            var disk = powerProbe.afterLoss(member.disk)
            do throws(LogError) {
                let recovered = try RecoveredReplica.open(
                    &disk, identity: member.identity, limits: scenario.settings.store,
                    pieces: scenario.settings.snapshotChunkSizes)
                let log = recovered.logPositions
                // A member that has joined but not received a snapshot has no data.
                guard log[0] != .joining else { continue }
                survivors.append(Survivor(member: member.id, recovered: recovered, log: log))
            } catch {
                throw Violation(
                    "Restoration", "n\(member.id)'s directory cannot be recovered: \(error)")
            }
        }
        return survivors
    }

    private func makeRun(restoredFrom survivor: inout Survivor) throws(Violation) -> SimulationRun?
    {
        var model = try expectation(of: survivor)
        // Far beyond 32 bits, as in stores that earlier releases restored.
        let bump: Int64 = 64_311_400_000_000
        let revision = model.revision + bump
        // If revisions started near their maximum (`Genesis`), the bump would overflow.
        guard revision <= 1 << 62 else { return nil }
        var next = Scenario(successorOf: scenario, seed: faults.random.next())
        let state: RestoredState
        do {
            let store = try survivor.recovered.wholeState()
            Check.restoration.decided()
            guard store.revision == model.revision else {
                throw Violation(
                    "Restoration",
                    """
                    n\(survivor.member) restored revision \(store.revision) instead of \
                    \(model.revision)
                    """
                )
            }
            state = try store.restored(
                bumpingRevisionBy: UInt64(bump),
                membership: next.initialMembership(isRestored: true),
                tokenSecret: [UInt8](repeating: 1, count: AuthState.tokenSecretBytes))
        } catch let violation as Violation {
            throw violation
        } catch {
            throw Violation("Restoration", "n\(survivor.member) cannot be restored: \(error)")
        }
        model.restore(
            at: revision, quota: next.settings.store.quotaBytes,
            recordedQuota: scenario.settings.store.quotaBytes)
        next.genesis = Genesis(restored: state, model: model, firstCall: clients.newID())
        try interruptRestoration(next)
        return SimulationRun(seed: seed, scenario: next)
    }

    /// Returns the model after a survivor's whole log, including uncommitted entries.
    private func expectation(of survivor: Survivor) throws(Violation) -> Model {
        var model = scenario.genesis.model(scenario.settings.store)
        let log = survivor.log
        for index in scenario.genesis.position.index + 1..<survivor.last.index + 1 {
            // Compacted entries were committed, so take them from the committed history.
            let own = index > log[0].index ? log[Int(index - log[0].index)] : nil
            guard let position = own ?? committedHistory.position(at: index) else {
                throw Violation("Restoration", "a snapshot covers \(index), which is not committed")
            }
            do {
                let envelope = try Envelope(decoding: entryBytes(position))
                _ = try model.apply(envelope, term: position.term)
            } catch {
                throw Violation(
                    "Restoration", "entry \(position.label) cannot be decoded: \(error)")
            }
        }
        return model
    }

    /// Checks that a restore interrupted by a power failure leaves either no identity file or a
    /// complete directory.
    private func interruptRestoration(_ scenario: Scenario) throws(Violation) {
        var disk = SimulatedDisk(random: faults.random.forked(faults.random.next()))
        disk.powerFailsAtCall = faults.random.draw(1...12)
        let identity = DirectoryIdentity(
            clusterID: Self.clusterID, memberID: 1, directoryID: DirectoryID(high: seed, low: 0))
        do throws(LogError) {
            do throws(LogError) {
                try scenario.genesis.write(
                    to: &disk, identity: identity,
                    membership: scenario.initialMembership(isRestored: true),
                    settings: scenario.settings.log)
            } catch {
                guard disk.hasLostPower else { throw error }
            }
            disk.crash()
            disk.endPowerFailure()
            guard try DirectoryIdentity.load(from: &disk) != nil else { return }
            _ = try RecoveredReplica.open(
                &disk, identity: identity, limits: scenario.settings.store,
                pieces: scenario.settings.snapshotChunkSizes)
        } catch {
            throw Violation(
                "Restoration", "an interrupted restore left an unusable directory: \(error)")
        }
    }
}

extension Scenario {
    /// Creates a short scenario for the run after a disaster, with the previous run's keys.
    fileprivate init(successorOf former: Scenario, seed: UInt64) {
        self.init(withFaults: seed)
        faultMicroseconds = min(faultMicroseconds, 10_000_000)
        endsInDisaster = false
        learners = 0
        settings.store = StoreLimits()
        // There are few voters at first, so corruption would leave no intact quorum.
        disk.corruptsSectors = false
        // The first release cannot restore.
        machine.upgradeEveryMicroseconds = 0
        work.keys = former.work.keys
        work.hasRules = former.work.hasRules
        // The linearizability check assumes that keys start empty.
        if work.singleKeysOnly {
            work.singleKeysOnly = false
            work.weights = RequestWeights()
        }
        work.weights.users = former.work.weights.users
    }

    /// Returns the initial membership. After a restore, one member is a voter, and the others
    /// become voters once they have caught up.
    func initialMembership(isRestored: Bool) -> MembershipRecord {
        MembershipRecord(
            members: (1...members + learners).map {
                let voterRole: MemberRole = isRestored && $0 > 1 ? .staging : .voter
                return .init(
                    id: MemberID($0), peerURLs: ["http://n\($0)"],
                    role: $0 > members ? .learner : voterRole)
            }, removedIDs: [])
    }
}
