import MartletDurableLog
import MartletTestSupport

/// Fuzzes recovery with corruption of synced logs. The first byte of an input selects the log. Each
/// further five bytes describe one fault: its kind, segment, offset (two bytes) and data.
public struct LogDamageTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "log-damage"
    /// A description of the input and the checked properties.
    public let summary = """
        corruption of a log's synced bytes: it is reported or harmless; a batch is lost silently \
        only if no later intact batch proves that it was synced
        """

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        (0..<UInt8(LogSeeds.all.count)).flatMap { log in
            [[log], [log, 0, 0, 4, 10, 1], [log, 1, 0, 3, 0, 0], [log, 2, 0, 6, 2, 4]]
        }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var log = input.first ?? 0
        if mutator.once(in: 4) { log = UInt8(mutator.below(LogSeeds.all.count)) }
        var faults = stride(from: 1, to: input.count, by: 5).map {
            Array(input[$0..<min($0 + 5, input.count)])
        }
        if mutator.once(in: 2) {
            faults.append([UInt8(mutator.below(5)), UInt8(mutator.below(2))] + mutator.bytes(3))
        }
        mutator.rearrange(&faults) { fault, mutator in fault = mutator.damage(fault) }
        return [log] + faults.prefix(24).flatMap { ($0 + [0, 0, 0, 0, 0]).prefix(5) }
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        guard let first = input.first else { return Behaviour(isAccepted: false) }
        let log = Self.logs[Int(first) % Self.logs.count]
        var trace = BehaviourTrace()
        var disk = log.disk
        for start in stride(from: 1, to: input.count - 4, by: 5) {
            trace.note(Self.corrupt(&disk, Array(input[start..<(start + 5)])))
        }
        let recovered: RecoveredLog
        do throws(LogError) {
            recovered = try LogRecovery.open(&disk, identity: LogImage.identity)
        } catch {
            let isDamaged = !log.isUnchanged(&disk)
            try require(isDamaged, "an intact log can be opened", "\(error)")
            trace.note(LogTarget.kind(error))
            return Behaviour(isAccepted: false, trace)
        }
        try Self.check(LogState(recovered), of: log, &disk)
        trace.note(recovered.tornTail == nil ? "whole" : "torn")
        return Behaviour(isAccepted: true, trace)
    }

    /// Checks that the recovered state is that of a prefix of the batches, and that every batch
    /// after the prefix is corrupt.
    static func check(
        _ state: LogState, of log: WrittenLog, _ disk: inout MemoryDisk
    ) throws(PropertyViolation) {
        let intact = log.intactBatches(&disk)
        guard let last = intact.last(where: \.isIntact) else {
            throw PropertyViolation("a log without an intact batch is rejected")
        }
        let needed = log.states[last.position...]
        try require(
            needed.contains(state), "a synced batch is not lost silently",
            "batch \(last.position) of \(intact.count) is intact")
    }

    private static func corrupt(_ disk: inout MemoryDisk, _ fault: [UInt8]) -> String {
        let file = LogImage.file(Int(fault[1]) % LogImage.maximumSegments)
        guard var bytes = try? disk.bytes(of: file), !bytes.isEmpty else { return "nothing" }
        let place = (Int(fault[2]) << 8 | Int(fault[3])) % bytes.count
        let sector = place / LogImage.sectorBytes * LogImage.sectorBytes
        let sectorEnd = min(bytes.count, sector + LogImage.sectorBytes)
        defer { disk.put(file, bytes) }
        switch fault[0] % 5 {
        case 0:
            bytes[place] ^= max(1, fault[4])
            return "flip"
        case 1:
            for position in sector..<sectorEnd { bytes[position] = 0 }
            return "lost sector"
        case 2:
            let source = Int(fault[4]) % (bytes.count / LogImage.sectorBytes) * LogImage.sectorBytes
            let content = Array(bytes[source..<(source + LogImage.sectorBytes)])
            bytes.replaceSubrange(sector..<(sector + LogImage.sectorBytes), with: content)
            return "misdirected write"
        case 3:
            let source = LogImage.file(Int(fault[4]) % LogImage.maximumSegments)
            if let other = try? disk.bytes(of: source), other.count >= sectorEnd {
                bytes.replaceSubrange(sector..<sectorEnd, with: other[sector..<sectorEnd])
            }
            return "sector of another file"
        default:
            for position in sector..<sectorEnd { bytes[position] = fault[4] &* UInt8(position & 7) }
            return "garbage"
        }
    }

    static let logs = LogSeeds.all.map(WrittenLog.init)
}

/// The contents of a recovered log, without the position of its tail.
struct LogState: Equatable, Sendable {
    let vote: RecordedVote
    let base: LogBase
    let entries: [LogEntry]

    init(_ log: RecoveredLog) {
        vote = log.vote
        base = log.base
        entries = log.entries
    }
}

/// An intact log, with its state after each batch.
struct WrittenLog: Sendable {
    let disk: MemoryDisk
    let batches: [LogImage.Batch]
    /// For each batch, the state of a log that ends with it.
    let states: [LogState]
    private let original: [[UInt8]]

    init(_ image: LogImage) {
        disk = image.disk()
        batches = image.batches()
        original = image.segments
        states = batches.indices.map { last in
            var shorter = image
            shorter.segments.removeSubrange((image.batches()[last].segment + 1)...)
            shorter.replace(Array(image.batches()[...last]))
            var disk = shorter.disk()
            guard let log = try? LogRecovery.open(&disk, identity: LogImage.identity) else {
                preconditionFailure("every prefix of a log must be recoverable")
            }
            return LogState(log)
        }
    }

    /// Whether every file still has its original contents.
    func isUnchanged(_ disk: inout MemoryDisk) -> Bool {
        var original = self.disk
        for segment in 0..<LogImage.maximumSegments {
            let file = LogImage.file(segment)
            if (try? disk.bytes(of: file)) != (try? original.bytes(of: file)) { return false }
        }
        return true
    }

    /// Returns, for each batch, whether it is unchanged at its original offset.
    func intactBatches(_ disk: inout MemoryDisk) -> [(position: Int, isIntact: Bool)] {
        batches.enumerated().map { position, batch in
            // Ignore the padding after the checksum, which recovery does not read.
            let range = batch.offset..<(batch.offset + 24 + batch.payload.count + 36)
            let bytes = (try? disk.bytes(of: LogImage.file(batch.segment))) ?? []
            let isIntact =
                bytes.count >= range.upperBound
                && bytes[range] == original[batch.segment][range]
            return (position, isIntact)
        }
    }
}
