import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import KVServer
@testable import MartletReplica

/// Takes n1 through the decisions of its start and of its peers' hellos, in the order of `Server`.
private struct Start {
    enum Outcome: CaseIterable {
        /// It is a member of the others' cluster, or waits for them without serving.
        case inCluster
        case refused
        /// It accepts writes by itself, and says that it may be a second cluster.
        case reported
        case unnoticed
    }

    /// The start and the index that the peers have on record.
    private static let record = DirectoryRecord(member: 0, start: 2, heldIndex: 100)
    private static let realDirectory = DirectoryID(high: 1, low: 1)
    private static let newDirectory = DirectoryID(high: 2, low: 2)

    let slip: OperatorSlip
    let settings: ServerConfiguration
    /// The settings with which the cluster was founded.
    let founding: ServerConfiguration
    private var disk = MemoryDisk()

    init(_ slip: OperatorSlip, _ settings: ServerConfiguration, founding: ServerConfiguration) {
        self.slip = slip
        self.settings = settings
        self.founding = founding
    }

    /// The member that the others expect at n1's address. Without a leader, it is an earlier replacement.
    private var expectedID: MemberID { slip.others == .serve ? founding.initialMemberID! : 11 }

    private func reply(for urls: [String], from peer: String) -> JoinInquiry.Reply {
        guard slip.reaches(peer) else { return .unreachable }
        let members = zip(1...3, [expectedID, 12, 13]).map {
            ClusterMember(id: $1, name: "n\($0)", peerURLs: [slip.url(of: $0)], role: .voter)
        }
        let response = PeerJoin(peerURLs: urls).response(
            clusterID: founding.initialClusterID, members: members
        ) { _ in
            (
                slip.others == .haveReplacedIt ? [] : Self.realDirectory.bytes,
                hasLeader: slip.others != .haveNoLeader
            )
        }
        return .response(response)
    }

    mutating func run() throws -> Outcome {
        switch slip.directory {
        case .intact: try restart(starts: [1, 2], lastIndex: 100, failedStarts: 0)
        case .intactAfterFailedStarts:
            try restart(starts: [1, 2], lastIndex: 100, failedStarts: 1_000)
        case .rolledBack: try restart(starts: [1], lastIndex: 10, failedStarts: 0)
        case .rolledBackAfterFailedStarts:
            try restart(starts: [1], lastIndex: 10, failedStarts: 1_000)
        case .empty: try bootstrap()
        case .restoredAlone: try restore(withList: false)
        case .restoredWithList: try restore(withList: settings.initialCluster.count > 1)
        }
    }

    private mutating func restart(starts: [UInt64], lastIndex: LogIndex, failedStarts: UInt64)
        throws
        -> Outcome
    {
        var record = StartRecord(starts + (1_000..<1_000 + failedStarts))
        try record.add(3, to: &disk)
        let identity = DirectoryIdentity(
            clusterID: founding.initialClusterID, memberID: founding.initialMemberID!,
            directoryID: Self.realDirectory)
        if try settings.refusal(of: identity, nil, on: &disk) != nil { return .refused }
        // A copy from the cluster's first day has only the initial members.
        let isAlone = slip.origin == .grownFromOne && lastIndex < Self.record.heldIndex
        let members = (isAlone ? [identity.memberID] : [identity.memberID, 12, 13]).enumerated().map
        {
            ClusterMember(
                id: $1, peerURLs: [slip.url(of: $0 + 1, isCurrent: !isAlone)], role: .voter)
        }
        return try serve(identity, members, lastIndex: lastIndex, hasData: true)
    }

    private mutating func bootstrap() throws -> Outcome {
        let urls = settings.initialCluster[0].urls
        let isGreeted = slip.contact == .atStart && slip.isReachable
        let decision = BootstrapDecision(
            name: "n1", peerURLs: urls, clusterID: settings.initialClusterID,
            memberID: settings.initialMemberID!,
            peers: settings.initialCluster.dropFirst().map {
                .init(
                    name: $0.name, urls: $0.urls, id: 0,
                    replies: [reply(for: urls, from: $0.urls[0])])
            },
            inboundPeerReplies: isGreeted ? [reply(for: urls, from: slip.url(of: 2))] : [])
        switch decision.verdict {
        case .join, .wait: return .inCluster
        case .lost: return .refused
        case .begin:
            #expect(
                !isGreeted || slip.direction == .onlyInbound || slip.others == .haveNoLeader,
                "it has founded a cluster: \(slip)")
            let identity = DirectoryIdentity(
                clusterID: decision.clusterID, memberID: decision.memberID,
                directoryID: Self.newDirectory)
            let own = ClusterMember(id: decision.memberID, peerURLs: urls, role: .voter)
            return try serve(identity, [own], lastIndex: 0, hasData: false)
        }
    }

    /// The operator takes the list from the settings, and omits `--wait-for-majority`.
    private mutating func restore(withList: Bool) throws -> Outcome {
        let identity = DirectoryIdentity(
            clusterID: 20, memberID: 21, directoryID: Self.newDirectory)
        let list = zip(21..., settings.initialCluster.prefix(withList ? 3 : 1)).map {
            RestoreRecord.Member(id: $0, name: $1.name, urls: $1.urls)
        }
        let record = RestoreRecord(
            fingerprint: [1], identity: identity, members: list, waitsForMajority: false)
        if slip.directory == .restoredAlone { try LoneRestore(identity).save(to: &disk) }
        if try settings.refusal(of: identity, withList ? record : nil, on: &disk) != nil {
            return .refused
        }
        guard withList else {
            let own = ClusterMember(id: 21, peerURLs: list[0].urls, role: .voter)
            return try serve(identity, [own], lastIndex: 1, hasData: true)
        }
        var arbiter = RestoreArbiter(record, startupDeadline: 0)
        if slip.reaches(list[1].urls[0]) {
            // The simulator's restore runs check how sides merge.
            if slip.others == .areRestoredToo { return .inCluster }
            arbiter.receive(clusterID: founding.initialClusterID, from: 1)
        }
        guard arbiter.gate(now: 1).mode == .open else { return .refused }
        return arbiter.minorityWarning(now: 1) == nil ? .unnoticed : .reported
    }

    /// Records the start, serves, and gets the others' hello.
    private mutating func serve(
        _ identity: DirectoryIdentity, _ members: [ClusterMember], lastIndex: LogIndex,
        hasData: Bool
    ) throws -> Outcome {
        var starts = try StartHistory(from: &disk)
        try starts.add(4, lastIndex: lastIndex, to: &disk)
        let undisturbed: Outcome = members.count == 1 ? .unnoticed : .inCluster
        guard slip.isReachable else { return undisturbed }
        let hasWritten = members.count == 1 && slip.contact == .afterClientWrite
        if identity.clusterID == founding.initialClusterID,
            identity.memberID == expectedID
        {
            let left = starts.indexLeft(
                by: Self.record.start, lastIndex: lastIndex + (hasWritten ? 1_000 : 0))
            return left ?? 0 >= Self.record.heldIndex ? undisturbed : .refused
        }
        let decision = DuplicateBootstrapDecision(
            identity: identity, members: members, mayHaveClientData: hasData || hasWritten,
            restore: slip.isRestored
                ? RestoreMark(identity, source: founding.initialClusterID) : nil,
            mayHaveWritesSinceRestore: hasWritten)
        let onHello = decision.verdict(
            caller: founding.initialClusterID,
            reply: reply(for: members[0].peerURLs, from: slip.url(of: 2)))
        switch onHello {
        case .unrelated: return undisturbed
        case .report:
            #expect(
                identity.clusterID != founding.initialClusterID,
                "one ID serves twice: \(slip)")
            return .reported
        case .stop(let error):
            // Its supervisor starts it again.
            let mark = try SecondClusterMark(error, on: &disk)
            try mark.save(to: &disk)
            return try settings.refusal(of: identity, nil, on: &disk) == nil ? .unnoticed : .refused
        }
    }
}

@Suite("One cluster after an operator's slip")
struct OneClusterTests {
    @Test("a good directory is never refused, and a second cluster that is reachable is noticed")
    func combinations() throws {
        var seen: Set<Start.Outcome> = []
        var parsed: [[AnyHashable]: ServerConfiguration] = [:]
        for slip in OperatorSlip.all {
            func settings(_ outdated: OperatorSlip.Outdated) throws -> ServerConfiguration {
                let key: [AnyHashable] = [slip.origin, slip.change, outdated]
                let settings = try parsed[key] ?? slip.settings(outdated)
                parsed[key] = settings
                return settings
            }
            var start = Start(
                slip, try settings(slip.outdated), founding: try settings(.everything))
            let outcome = try start.run()
            seen.insert(outcome)
            // A restore is meant to replace a cluster that accepts no writes.
            let isRecovery = slip.isRestored && slip.others == .haveNoLeader
            if slip.isReachable, !isRecovery {
                #expect(outcome != .unnoticed, "\(slip)")
            }
            let hasOldList = slip.outdated != .nothing && slip.origin == .bootstrappedTogether
            switch slip.directory {
            case .intact, .intactAfterFailedStarts: #expect(outcome == .inCluster, "\(slip)")
            case .rolledBack, .rolledBackAfterFailedStarts:
                #expect(
                    outcome == .refused || slip.others != .serve || !slip.isReachable, "\(slip)")
            case .restoredWithList
            where slip.outdated == .nothing && slip.others == .areRestoredToo:
                #expect(outcome != .refused, "\(slip)")
            case .restoredWithList
            where hasOldList && slip.change == .migratedToTLS && slip.isReachable:
                #expect(outcome == .refused, "\(slip)")
            case .empty, .restoredAlone, .restoredWithList: break
            }
        }
        #expect(seen == Set(Start.Outcome.allCases))
    }

    @Test(
        "another cluster's wrong address stops no store that is in use", arguments: [false, true])
    func wrongAddress(isRestored: Bool) {
        let identity = DirectoryIdentity(
            clusterID: 1, memberID: 1, directoryID: .init(high: 1, low: 1))
        let decision = DuplicateBootstrapDecision(
            identity: identity, members: [ClusterMember(id: 1, peerURLs: [], role: .voter)],
            mayHaveClientData: true, restore: isRestored ? RestoreMark(identity, source: 3) : nil)
        let occupant = PeerJoin.Occupant(
            clusterID: 2, memberID: 2, name: "n2", directoryID: [2], hasLeader: true)
        let replies: [JoinInquiry.Reply] = [
            .response(.taken(occupant)), .response(.unknown(members: [])), .unreachable, .closed,
        ]
        for reply in replies {
            if case .report = decision.verdict(caller: 2, reply: reply) { continue }
            Issue.record("\(reply) is not reported")
        }
    }
}
