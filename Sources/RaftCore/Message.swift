/// A Raft message between two members.
public struct Message: Equatable, Sendable {
    /// The sender.
    public var from: MemberID
    /// The recipient.
    public var to: MemberID
    /// The sender's term. In a pre-vote request or a granted pre-vote, it is the term of the
    /// proposed election.
    public var term: Term
    /// The message's type and contents.
    public var body: Body

    /// Creates a message.
    public init(from: MemberID, to: MemberID, term: Term, body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    /// The kinds of message.
    public enum Body: Equatable, Sendable {
        /// Tests whether the recipient would vote for the sender (thesis 9.6).
        case preVoteRequest(VoteRequest)
        /// The response to a pre-vote request. It is not binding.
        case preVoteResponse(granted: Bool)
        /// RequestVote (thesis 3.4).
        case voteRequest(VoteRequest)
        /// The response to RequestVote.
        case voteResponse(granted: Bool)
        /// AppendEntries with entries, or a probe without (thesis 3.5).
        case append(Append)
        /// The response to AppendEntries.
        case appendResponse(AppendResponse)
        /// Asserts leadership, and carries the commit index and a read round.
        case heartbeat(Heartbeat)
        /// The response to a heartbeat.
        case heartbeatResponse(HeartbeatResponse)
        /// Makes the recipient campaign immediately, for a leadership transfer (thesis 3.10).
        case timeoutNow
        /// A follower's request for the index that it must apply before serving a read (thesis
        /// 6.4).
        case readIndexRequest(context: UInt64)
        /// The read index, or nil if the recipient of the request could not provide one.
        case readIndexResponse(context: UInt64, index: LogIndex?)
    }

    /// The last log position of a candidate.
    public struct VoteRequest: Equatable, Sendable {
        /// The index of the candidate's last entry.
        public var lastIndex: LogIndex
        /// The term of the candidate's last entry.
        public var lastTerm: Term
        /// Whether the leader requested this election. If so, voters grant it even while that
        /// leader is alive.
        public var isTransfer: Bool

        /// Creates a vote request.
        public init(lastIndex: LogIndex, lastTerm: Term, isTransfer: Bool = false) {
            self.lastIndex = lastIndex
            self.lastTerm = lastTerm
            self.isTransfer = isTransfer
        }
    }

    /// Entries that follow `previous`.
    public struct Append: Equatable, Sendable {
        /// The position directly before the first entry.
        public var previous: LogPosition
        /// The entries' metadata. Their payloads are sent alongside the message.
        public var entries: [EntryMetadata]
        /// The configurations among the entries.
        public var configurations: [ConfigurationEntry]
        /// The leader's commit index.
        public var commitIndex: LogIndex
        /// The newest read round of this term.
        public var round: UInt64

        /// Creates an append.
        public init(
            previous: LogPosition, entries: [EntryMetadata],
            configurations: [ConfigurationEntry] = [], commitIndex: LogIndex, round: UInt64
        ) {
            self.previous = previous
            self.entries = entries
            self.configurations = configurations
            self.commitIndex = commitIndex
            self.round = round
        }

        /// The index of the last entry, or of `previous` if there are no entries.
        public var lastIndex: LogIndex { previous.index + LogIndex(entries.count) }
    }

    /// A follower's response to an append.
    public struct AppendResponse: Equatable, Sendable {
        /// Whether the follower accepted the append.
        public enum Outcome: Equatable, Sendable {
            /// The follower's durable log matches the leader's up to this index.
            case matched(LogIndex)
            /// The follower has no entry that matches the append's `previous`. The hint is the last
            /// position at which the logs may match.
            case rejected(previous: LogIndex, hintIndex: LogIndex, hintTerm: Term)
        }
        /// The result of the append.
        public var outcome: Outcome
        /// The read round of the append.
        public var round: UInt64
        /// Whether the follower needs commits promptly.
        public var wantsCommits: Bool

        /// Creates a response.
        public init(outcome: Outcome, round: UInt64, wantsCommits: Bool) {
            self.outcome = outcome
            self.round = round
            self.wantsCommits = wantsCommits
        }
    }

    /// A leader's periodic message to a follower.
    public struct Heartbeat: Equatable, Sendable {
        /// The leader's commit index, capped at the follower's match index.
        public var commitIndex: LogIndex
        /// The newest read round of this term.
        public var round: UInt64

        /// Creates a heartbeat.
        public init(commitIndex: LogIndex, round: UInt64) {
            self.commitIndex = commitIndex
            self.round = round
        }
    }

    /// A follower's response to a heartbeat.
    public struct HeartbeatResponse: Equatable, Sendable {
        /// The read round of the heartbeat, or zero in a response to a leader of an earlier term.
        public var round: UInt64
        /// Whether the follower needs commits promptly.
        public var wantsCommits: Bool

        /// Creates a response.
        public init(round: UInt64, wantsCommits: Bool) {
            self.round = round
            self.wantsCommits = wantsCommits
        }
    }
}
