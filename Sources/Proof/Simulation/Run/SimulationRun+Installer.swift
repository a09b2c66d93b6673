import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// An installer that grows a new cluster through etcd's membership requests. Like kubeadm, it
/// repeats each request until it has taken effect, and starts members only later.
struct Installer {
    enum Step {
        case add(MemberID, isLearner: Bool)
        case promote(MemberID)
        case awaitVote(MemberID)
        case update(MemberID)
        case moveLeader(MemberID)
        case remove(MemberID)
    }

    var steps: [Step] = []
    /// When a leadership transfer was last requested.
    var lastTransfer: Microseconds = 0

    init(_ scenario: Scenario) {
        guard scenario.isSteady else { return }
        let first = MemberID(scenario.members + 1)
        let second = MemberID(scenario.members + 2)
        steps = [
            .add(first, isLearner: true), .promote(first), .add(second, isLearner: false),
            .awaitVote(second), .update(first), .moveLeader(second), .remove(first),
        ]
    }

    static let urlPrefix = "http://n"
}

extension Scenario {
    /// One in this many seeds is a run without faults.
    static let steadySeeds: UInt64 = 25

    /// A run without faults, in which every request must succeed. In most, the round trip stays at
    /// up to 90 % of the election timeout.
    static func steady(seed: UInt64) -> Scenario {
        var random = RandomStream(seed: seed ^ 0x57EA_D1E5)
        var scenario = Scenario()
        scenario.isSteady = true
        scenario.members = random.pick([1, 1, 2, 3]) ?? 1
        let timeout = random.pick([1_000_000, 2_000_000] as [Microseconds]) ?? 1_000_000
        scenario.settings.raft.electionTimeoutMicroseconds = timeout
        scenario.settings.raft.heartbeatIntervalMicroseconds = timeout / 10
        scenario.settings.scaleRequestTimeout()
        scenario.settings.log.segmentByteCount = 64 << 10
        scenario.settings.log.maxBatchPayloadBytes = 4 << 10
        scenario.settings.leaseCheckpointMicroseconds = 3 * timeout
        scenario.settings.memberID = { urls in
            urls.first.flatMap { MemberID($0.dropFirst(Installer.urlPrefix.count)) } ?? 0
        }
        scenario.disk.probePermille = 0
        scenario.faultMicroseconds = 30 * timeout
        scenario.work.weights.wills = 4
        scenario.work.weights.users = random.chance(300) ? 4 : 0
        scenario.work.requestsPerSecond = 4
        // Every class of work must progress, also one step at a time.
        if seed / steadySeeds % 2 == 0 { scenario.settings.scheduling.turnWork = 4 }
        if random.chance(700) {
            let delay = random.draw(timeout / 5...timeout * 45 / 100)
            scenario.network.minDelayMicroseconds = delay - delay / 20
            scenario.network.maxDelayMicroseconds = delay
            scenario.faultMicroseconds = 100 * timeout
            scenario.work.sessions = 20
            scenario.work.requestsPerSecond = 20
        }
        return scenario
    }
}

extension SimulationRun {
    func installerActs() {
        guard let step = installer.steps.first else { return }
        guarded { () throws(Violation) in
            guard phase == .faults else { throw Violation("Progress", "\(step) never took effect") }
            for voter in leadingMember?.process?.replica.configuration.voters ?? []
            where !members[Int(voter) - 1].isRunning {
                throw Violation("Progress", "n\(voter) became a voter before it started")
            }
        }
        schedule(.installer, in: faults.random.draw(1...max(10_000, network.delay() / 2)))
        guard let leader = leadingMember, perform(step, under: leader) else { return }
        log("the installer has finished \(step)")
        installer.steps.removeFirst()
    }

    /// Sends the step's request, or returns true if it has taken effect.
    private func perform(_ step: Installer.Step, under leader: Member) -> Bool {
        let record = membership(at: leader)
        func item(_ id: MemberID) -> MembershipRecord.Item? { record.members.first { $0.id == id } }
        let endpoint = members[faults.random.index(scenario.members)]
        var body: [UInt8] = []
        switch step {
        case .add(let id, let isLearner):
            if members.count < id {
                addMember(joining: record).highestVersionEver = ClusterVersionRecord.newestVersion
            }
            guard item(id) == nil else {
                schedule(.start(member: Int(id) - 1), in: faults.random.draw(UInt64(1)...4_000_000))
                return true
            }
            WireWriter.appendString(1, "\(Installer.urlPrefix)\(id)", to: &body)
            WireWriter.appendBool(2, isLearner, to: &body)
            sendOperatorRequest(.member(.add), body, at: endpoint)
        case .promote(let id):
            if item(id)?.role == .voter { return true }
            WireWriter.appendUInt64(1, id, to: &body)
            sendOperatorRequest(.member(.promote), body, at: endpoint)
        case .awaitVote(let id): return item(id)?.role == .voter
        case .update(let id):
            let url = "http://moved"
            if item(id)?.peerURLs == [url] { return true }
            WireWriter.appendUInt64(1, id, to: &body)
            WireWriter.appendString(2, url, to: &body)
            sendOperatorRequest(.member(.update), body, at: endpoint)
        case .moveLeader(let id):
            if leader.id == id { return true }
            installer.lastTransfer = now
            WireWriter.appendUInt64(1, id, to: &body)
            sendOperatorRequest(.moveLeader, body, at: leader)
        case .remove(let id):
            if item(id) == nil { return true }
            WireWriter.appendUInt64(1, id, to: &body)
            sendOperatorRequest(.member(.remove), body, at: endpoint)
        }
        return false
    }

    /// In a steady run, no request to an initial member times out under an established leader.
    func checkProgress(of call: SimulatedRequest, _ error: EtcdError?) throws(Violation) {
        let settledAt: Microseconds =
            max(newestLeadership, installer.lastTransfer)
            + scenario.settings.requestTimeoutMicroseconds
        guard scenario.isSteady, phase == .faults,
            !Exemption.progressOfShortTimeout.applies(if: call.timeoutMicroseconds != nil),
            !Exemption.progressOfNewMember.applies(if: call.member >= scenario.members),
            !Exemption.progressUnderNewLeader.applies(
                if: newestLeadership == 0 || call.invokedAt <= settledAt)
        else { return }
        Check.progress.decided()
        guard let error, error.code == .unavailable || error == .tooManyRequests else { return }
        throw Violation("Progress", "\(call.summary) failed without a fault: \(error.message)")
    }
}
