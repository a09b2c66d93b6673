import KVCore
import MartletByteCoding
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport

/// Fuzzes recovery with arbitrary log contents. An input is a `LogImage`.
public struct LogTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "log"
    /// A description of the input and the checked properties.
    public let summary = """
        recovery of an arbitrary log with repaired checksums: a typed error, or a consistent log \
        that can be appended to and recovered again
        """

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] { LogSeeds.all.map(\.bytes) }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var image = LogImage(input)
        guard !mutator.once(in: 4), !image.segments.isEmpty else { return mutator.damage(input) }
        if mutator.once(in: 8) {
            let segment = mutator.below(image.segments.count)
            var header = image.segments[segment].prefixArray(68)
            header = mutator.damage(header).prefixArray(68)
            image.segments[segment].replaceSubrange(
                0..<min(header.count, image.segments[segment].count), with: header)
            image.sealHeader(segment)
            return image.bytes
        }
        var batches = image.batches()
        let donor = mutator.other()
        mutator.rearrange(&batches, from: LogImage(donor).batches()) { batch, mutator in
            Self.change(&batch, &mutator)
        }
        if mutator.once(in: 2) {
            for position in batches.indices where position > 0 {
                batches[position].number = batches[position - 1].number &+ 1
            }
        }
        image.replace(batches)
        return image.bytes
    }

    private static func change(_ batch: inout LogImage.Batch, _ mutator: inout Mutator) {
        switch mutator.below(10) {
        case 0: batch.number = mutator.number()
        case 1: batch.epoch = mutator.number()
        case 2: batch.syncedSegment = mutator.number()
        case 3: batch.syncedOffset = mutator.number()
        case 4: batch.commitIndex = mutator.number()
        case 5: batch.segment = mutator.below(LogImage.maximumSegments)
        case 6 where batch.payload.count >= 9:
            // The first number of the first record: an index or a term.
            var number: [UInt8] = []
            number.append(littleEndian: mutator.number())
            batch.payload.replaceSubrange(1..<9, with: number)
        default: batch.payload = mutator.damage(batch.payload).prefixArray(4_000)
        }
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        let image = LogImage(input)
        var disk = image.disk()
        let calls = disk.callCount
        let recovered: RecoveredLog
        do throws(LogError) {
            recovered = try LogRecovery.open(&disk, identity: LogImage.identity)
        } catch {
            try require(disk.callCount == calls, "recovery does not modify the disk")
            trace.note(Self.kind(error))
            return Behaviour(isAccepted: false, trace)
        }
        try require(disk.callCount == calls, "recovery does not modify the disk")
        try Self.checkConsistency(recovered)
        trace.note(recovered.tornTail == nil ? "whole" : "torn")
        trace.note(recovered.entries.isEmpty ? "empty" : "entries")
        let tail = recovered.tail
        let largest = max(recovered.lastIndex, tail.nextBatchNumber, recovered.epoch)
        // A log whose counters are close to overflow can be read, but not appended to.
        if largest < 1 << 62, !image.hasBatch(behind: Int(tail.segment) - 1, tail.offset) {
            try Self.checkContinuation(recovered, disk)
        }
        try Self.startReplica(disk, &trace)
        return Behaviour(isAccepted: true, trace)
    }

    static func kind(_ error: LogError) -> String {
        switch error {
        case .disk: "disk"
        case .corrupt(_, _, let reason):
            "corrupt " + reason.filter { !$0.isNumber }.prefix(24)
        case .corruptRecord: "corrupt record"
        case .missing: "missing"
        case .foreign: "foreign"
        case .unsupportedVersion: "version"
        }
    }

    static func checkConsistency(_ log: RecoveredLog) throws(PropertyViolation) {
        var last = log.base.index
        for entry in log.entries {
            try require(
                last < .max && entry.index == last + 1, "entries are consecutive",
                "\(entry.index) after \(last)")
            last = entry.index
        }
        try require(log.commitIndex <= log.lastIndex, "the commit index is within the log")
    }

    /// Checks that an entry appended to a recovered log is recovered together with the earlier
    /// ones.
    static func checkContinuation(
        _ recovered: RecoveredLog, _ disk: MemoryDisk
    ) throws(PropertyViolation) {
        var writer = LogWriter(opening: disk, recovered)
        let new = LogEntry(
            index: recovered.lastIndex + 1, term: recovered.vote.term, bytes: [1, 2, 3])
        writer.append(.init(entries: [new]), token: 1, commitIndex: recovered.commitIndex)
        // The append can fail if the next segment's file already exists. That is not a silent loss.
        guard writer.failure == nil else { return }
        try require(writer.durable == 1, "an append to a recovered log completes")
        let again: RecoveredLog
        do throws(LogError) {
            again = try LogRecovery.open(&writer.disk, identity: LogImage.identity)
        } catch {
            throw PropertyViolation("a log can be reopened after an append", seen: "\(error)")
        }
        try require(
            again.entries == recovered.entries + [new], "a log keeps its entries after an append")
        try require(
            again.vote == recovered.vote && again.base == recovered.base,
            "a log keeps its vote and base after an append")
    }

    /// Starts a member from the directory. It must either run or fail with a typed error.
    private static func startReplica(
        _ disk: MemoryDisk, _ trace: inout BehaviourTrace
    ) throws(PropertyViolation) {
        var disk = disk
        let recovered: RecoveredReplica
        do throws(LogError) {
            recovered = try RecoveredReplica.open(
                &disk, identity: LogImage.identity, limits: StoreLimits())
        } catch {
            trace.note("no member: " + kind(error))
            return
        }
        var driver = ReplicaDriver(recovered, disk: disk, settings: ReplicaDriver.smallSettings)
        driver.handle(.start)
        for _ in 0..<6 { driver.fireTimer() }
        trace.note(driver.failure == nil ? "member runs" : "member stops")
    }
}
