import MartletRaftCore

/// Where a member runs, and how much it is preferred as the leader. Each member takes this from
/// its own settings and announces it to its peers; it is not replicated state.
public struct MemberPlacement: Equatable, Sendable {
    /// The valid priorities.
    public static let priorities: ClosedRange<UInt8> = 0...100
    /// The default priority, which also applies to a member that announces none.
    public static let defaultPriority: UInt8 = 50

    /// The member's zone, or empty if none is configured.
    public var zone: String
    /// The member's leader priority. Higher values are preferred.
    public var leaderPriority: UInt8

    /// Creates a placement.
    public init(zone: String = "", leaderPriority: UInt8 = defaultPriority) {
        self.zone = zone
        self.leaderPriority = leaderPriority
    }
}

/// The placements that the peers have announced.
struct PeerPlacements {
    struct Announcement {
        let placement: MemberPlacement
        let canLead: Bool
        /// The time at which `canLead` expires.
        let validUntil: Microseconds
    }

    /// Kept while a peer is down, so that its zone can still be reported.
    var announcements: [MemberID: Announcement] = [:]
    /// A peer that holds this entry is caught up: it was committed half an election timeout ago.
    var caughtUpIndex: LogIndex = 0

    func priority(of peer: MemberID) -> UInt8 {
        announcements[peer]?.placement.leaderPriority ?? MemberPlacement.defaultPriority
    }

    /// Whether the peer is fit to lead, or nil if it has not announced that recently.
    func canLead(_ peer: MemberID, now: Microseconds) -> Bool? {
        announcements[peer].flatMap { now < $0.validUntil ? $0.canLead : nil }
    }
}

extension NodeState {
    var leaderPriority: UInt8 { settings.placement.leaderPriority }

    var hasUnequalPriorities: Bool {
        core.configuration.voters.contains {
            $0 != id && placements.priority(of: $0) != leaderPriority
        }
    }

    /// The voters that could take over from this leader now, highest priority first.
    var eligibleSuccessors: [MemberID] {
        let silence: Microseconds = settings.raft.electionTimeoutMicroseconds / 2
        return core.peerStates.filter { peer in
            core.configuration.isVoter(peer.member) && connectedPeers.contains(peer.member)
                && peer.lastContact + silence >= now && peer.match >= placements.caughtUpIndex
                && placements.canLead(peer.member, now: now) != false
                && !store.hasCorruptionAlarm(peer.member)
        }.sorted {
            (placements.priority(of: $0.member), $0.match, $0.member)
                > (placements.priority(of: $1.member), $1.match, $1.member)
        }.map(\.member)
    }

    /// Transfers leadership to the best voter. With equal priorities, Raft chooses the target.
    mutating func transferLeadership() {
        let successor: MemberID? = hasUnequalPriorities ? eligibleSuccessors.first : nil
        core.step(.transferLeadership(to: successor), now: now)
    }
}
