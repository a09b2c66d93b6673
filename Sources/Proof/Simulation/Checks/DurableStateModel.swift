import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// A model of a member's durable log, built by observing its disk writes rather than its own state.
///
/// Two checks use it: an entry commits only when it is durable on a quorum, and synced data
/// survives a crash. At most one batch is in flight, so after a crash a member must recover the
/// synced log, with or without that batch.
struct DurableStateModel {
    /// The log that results from applying a sequence of records.
    struct Log: Equatable {
        var vote = RecordedVote(term: 0, vote: 0)
        var base = LogPosition.zero
        var positions: [LogPosition] = []

        var last: LogPosition { positions.last ?? base }

        func position(at index: LogIndex) -> LogPosition? {
            if index == base.index { return base }
            guard index > base.index, index <= last.index else { return nil }
            return positions[Int(index - base.index) - 1]
        }

        mutating func apply(_ record: LogRecord) {
            switch record {
            case .vote(let recorded): vote = recorded
            case .truncation(let index):
                let kept = index > base.index ? Int(index - base.index) : 0
                positions.removeLast(max(0, positions.count - kept))
            case .entry(let entry):
                let metadata = EntryMetadata(term: entry.term, bytes: entry.bytes)
                let chain = chainHash(last.chain, index: entry.index, entry: metadata)
                positions.append(LogPosition(index: entry.index, term: entry.term, chain: chain))
            case .compaction(let newBase):
                guard newBase.index > base.index else { return }
                positions.removeFirst(min(positions.count, Int(newBase.index - base.index)))
                base = LogPosition(
                    index: newBase.index, term: newBase.term, chain: newBase.chain)
            case .reset(let newBase):
                base = LogPosition(
                    index: newBase.index, term: newBase.term, chain: newBase.chain)
                positions.removeAll()
            }
        }
    }

    /// The log that survives any crash.
    private(set) var synced: Log
    /// The written but unsynced batches. There is more than one only after a failed sync.
    private var written: [[LogRecord]] = []
    /// The log as the page cache has it, including unsynced batches.
    private var cached: Log

    /// Creates the model of a newly initialized directory.
    init(start: LogPosition = .zero) {
        synced = Log(vote: RecordedVote(term: start.term, vote: 0), base: start)
        cached = synced
    }

    /// Records a written batch, and checks that the log is valid if it ends there. A member
    /// recovers that log if power fails before the next batch is durable.
    mutating func wrote(
        _ batch: LogInspection.Batch, by member: MemberID, history: CommittedHistory
    ) throws(Violation) {
        written.append(batch.records)
        for record in batch.records {
            if case .entry(let entry) = record, entry.index != cached.last.index + 1 {
                throw Violation(
                    "LogPrefixValidity",
                    "\(member) writes entry \(entry.index) after \(cached.last.label)")
            }
            cached.apply(record)
        }
        let last = cached.last
        guard last.term <= cached.vote.term else {
            throw Violation(
                "LogPrefixValidity",
                "\(member) writes \(last.label) while term \(cached.vote.term) is recorded")
        }
        let commit = min(batch.commitIndex, last.index)
        guard commit > cached.base.index, let committed = history.position(at: commit) else {
            return
        }
        Check.logPrefixValidity.decided()
        guard cached.position(at: commit) == committed else {
            throw Violation(
                "LogPrefixValidity",
                """
                \(member) records commit index \(batch.commitIndex) while its log ends at \
                \(last.label), but the committed entry is \(committed.label)
                """)
        }
    }

    /// Records that all written batches are durable.
    mutating func syncedAll() {
        for record in written.joined() { synced.apply(record) }
        written.removeAll(keepingCapacity: true)
    }

    /// Checks the log that a member has recovered, and continues from it.
    ///
    /// - Parameter afterPowerLoss: If true, the recovered log is durable. Otherwise, part of it may
    ///   be only in the page cache.
    mutating func recovered(
        _ log: Log, member: MemberID, afterPowerLoss: Bool
    ) throws(Violation) {
        var possible = synced
        var isExplained = log.agrees(with: possible)
        for batch in written {
            for record in batch { possible.apply(record) }
            isExplained = isExplained || log.agrees(with: possible)
        }
        Check.syncedDataDurability.decided()
        guard isExplained else {
            throw Violation(
                "SyncedDataDurability",
                """
                \(member) had synced \(synced.summary), but recovered \(log.summary); \
                \(written.count) batches were in flight
                """)
        }
        cached = log
        if afterPowerLoss || log.agrees(with: synced) {
            synced = log
            written.removeAll()
        }
    }
}

extension DurableStateModel.Log {
    /// Ignores the base, because compaction records can be repeated or lost without losing data.
    func agrees(with other: Self) -> Bool {
        vote == other.vote && last == other.last
    }

    var summary: String { "\(last.label) with base \(base.label) and term \(vote.term)" }
}

/// Checks that an entry is durable on a quorum of voters when it commits (thesis 3.5).
struct QuorumDurability {
    /// - Parameter configurations: The configurations under which the entry may have committed.
    func observe(
        committed position: LogPosition, by configurations: [Configuration],
        durableLogs: (MemberID) -> DurableStateModel.Log?
    ) throws(Violation) {
        func holders(_ configuration: Configuration) -> [MemberID] {
            configuration.voters.filter { voter in
                guard let log = durableLogs(voter) else { return false }
                // An entry that a snapshot has replaced is durable too.
                return log.base.index > position.index
                    || log.position(at: position.index) == position
            }
        }
        Check.quorumDurability.decided()
        let first: Int? = configurations.firstIndex { holders($0).count >= $0.quorumSize }
        guard first == 0 || Exemption.commitUnderEarlierConfiguration.applies(if: first != nil)
        else {
            throw Violation(
                "QuorumDurability",
                """
                \(position.label) is committed, but of \(configurations[0].voters) only \
                \(holders(configurations[0])) have it on disk
                """)
        }
    }
}
