import KVCore
import RaftCore

/// What the others said when an empty member with the settings of a new cluster asked them all, and what
/// follows from it.
struct FoundingRound {
    /// Another initial member.
    struct Other {
        var name: String
        var urls: [String]
        var id: MemberID
        /// From each of its URLs.
        var replies: [JoinInquiry.Reply]

        var description: String { "\(name) (\(urls.joined(separator: ",")))" }
    }

    enum Verdict {
        /// There is no such cluster, or one in which this member has yet to begin.
        case begin
        /// The cluster is there and has a new place for this member: a lost one was replaced.
        case join(ClusterJoin.Place)
        /// Not every initial member has answered, or not as it should. One that runs and can't say what
        /// it knows isn't passed over, whatever the settings are.
        case wait(reason: String, isNeeded: Bool)
        /// The cluster is there and knows this member with another directory, or has added it.
        case lost(StartupError)
    }

    var name: String
    var peerURLs: [String]
    var clusterID: UInt64
    var memberID: MemberID
    var others: [Other]
    /// From members that take this one for one of theirs, initial or not.
    var greeters: [JoinInquiry.Reply] = []

    var verdict: Verdict {
        for case .answer(.welcome(let cluster, let id, let membership))
            in others.flatMap(\.replies) + greeters
        where cluster == clusterID && id != memberID {
            return .join(.init(clusterID: cluster, memberID: id, membership: membership))
        }
        if let occupant { return .lost(loss(of: occupant)) }
        for case .answer(.welcome(let cluster, _, _)) in greeters
        where others.isEmpty && cluster != clusterID {
            return .lost(addition(to: cluster))
        }
        var reasons = others.compactMap(complaint)
        let missing = others.filter(\.isMissing).map(\.description)
        if !missing.isEmpty {
            let (verb, they, them) =
                missing.count == 1 ? ("doesn't", "it", "it") : ("don't", "they", "them")
            reasons.append(
                """
                \(missing.joined(separator: ", ")) \(verb) answer; if \(they) never had data, \
                --\(FlagTable.waiting)=false begins without \(them)
                """)
        }
        guard !reasons.isEmpty else { return .begin }
        return .wait(
            reason: "a new cluster is made when every initial member has answered: "
                + reasons.joined(separator: "; "),
            isNeeded: others.contains(where: \.isSilent))
    }

    /// Who this member was, for the ones that know it; one with a leader says more than one without.
    private var occupant: PeerJoin.Occupant? {
        var found: [PeerJoin.Occupant] = []
        for case .answer(.taken(let occupant)) in others.flatMap(\.replies) {
            found.append(occupant)
        }
        // Others may be left over from a cluster that was given up, or have an address by mistake.
        for case .answer(.taken(let occupant)) in greeters
        where occupant.hasLeader && (others.isEmpty || occupant.clusterID == clusterID) {
            found.append(occupant)
        }
        return found.first(where: \.hasLeader) ?? found.first
    }

    private func loss(of occupant: PeerJoin.Occupant) -> StartupError {
        let name = occupant.name.isEmpty ? name : occupant.name
        let cause = """
            the data directory is empty, but member \(String(occupant.memberID, radix: 16)) ("\(name)") \
            has run at \(peerURLs.joined(separator: ",")) with another one
            """
        let replace = "kvctl member replace \(name)"
        let lostCount = 1 + others.count(where: \.isEmpty)
        guard !occupant.hasLeader, 2 * lostCount >= others.count + 1 else {
            return .directory(
                cause, remedy: "give it that directory back, or replace the member: \(replace)")
        }
        return .directory(
            "\(cause), and \(lostCount) of \(others.count + 1) members have lost theirs",
            remedy: """
                give them back, or make a new cluster of what is left: kvctl snapshot restore --help \
                (\(replace) needs a majority that runs)
                """)
    }

    /// A lone founder would serve an empty store at an address where a cluster expects its new member.
    private func addition(to cluster: UInt64) -> StartupError {
        .settings(
            """
            cluster \(String(cluster, radix: 16)) has added a member at \
            \(peerURLs.joined(separator: ",")), but these settings would create a separate cluster
            """,
            remedy: """
                set initial-cluster and initial-cluster-state as `kvctl member add` printed them, in \
                the configuration file if there is one; or remove that member from the other cluster
                """)
    }

    /// What is wrong with an answer; nil if it is as it should be, or if there is none.
    private func complaint(about other: Other) -> String? {
        let check = "check --initial-cluster and --initial-cluster-token"
        func ids(_ cluster: UInt64) -> String {
            "cluster \(String(cluster, radix: 16)), this one to \(String(clusterID, radix: 16))"
        }
        for case .answer(let answer) in other.replies {
            switch answer {
            case .founding(clusterID, other.id), .welcome(clusterID, _, _), .taken: return nil
            case .founding(clusterID, let id):
                return """
                    at the URL of \(other.description) answers member \(String(id, radix: 16)); check \
                    --initial-cluster
                    """
            case .founding(let cluster, _):
                return "\(other.description) belongs to \(ids(cluster)); \(check)"
            case .welcome(let cluster, _, _):
                return """
                    \(other.description) belongs to \(ids(cluster)); \(check), or join it with \
                    --initial-cluster-state=existing
                    """
            case .unknown(let known):
                return """
                    \(other.description) knows no member at \(peerURLs.joined(separator: ",")), only at \
                    \(known.joined(separator: ", ")); \(check), or add this one: kvctl member add
                    """
            }
        }
        guard other.isSilent else { return nil }
        return """
            \(other.description) closes the connection without an answer, as the first release does; \
            start it with this version
            """
    }
}

extension FoundingRound.Other {
    /// It has no data either.
    fileprivate var isEmpty: Bool {
        replies.contains { if case .answer(.founding) = $0 { true } else { false } }
    }

    fileprivate var isMissing: Bool { replies.allSatisfy { $0 == .nothing } }

    /// It runs, and nothing is known of it.
    fileprivate var isSilent: Bool {
        replies.contains(.silence)
            && !replies.contains { if case .answer = $0 { true } else { false } }
    }
}
