import MartletBounds
import MartletFleetSimulation
import MartletSimulation

/// The result of one seed, in a form that a worker process prints and its parent parses.
struct SeedReport {
    var seed: UInt64
    /// The failed check and its details, or nil if all invariants held.
    var violation: (check: String, detail: String)?
    var traceHash: UInt64 = 0
    var events = 0
    var simulatedMicroseconds: UInt64 = 0
    var writes = 0
    var reads = 0
    /// The CPU time that the seed took.
    var processorMicroseconds: UInt64 = 0
    /// The bounds that the worker process has reached so far (`Bound.reachedBits`).
    var boundBits: UInt64 = 0
    /// See `Tally.take`; for a fleet case, one number for each `FleetExcuse`.
    var tally: [UInt64] = []

    init(_ result: RunResult) {
        boundBits = Bound.reachedBits
        tally = Tally.take()
        seed = result.seed
        violation = result.violation.map { ($0.check, $0.detail) }
        traceHash = result.traceHash
        events = result.events
        simulatedMicroseconds = result.simulatedMicroseconds
        writes = result.counts.writes
        reads = result.counts.reads
    }

    init(fleetCase number: UInt64, _ result: FleetResult) {
        seed = number
        violation = result.violation.map { ($0.check, $0.detail) }
        tally = FleetExcuse.allCases.map { result.excuses.contains($0) ? 1 : 0 }
    }

    /// Creates the report of a seed that crashed or hung its process.
    init(endOf seed: UInt64, cause: Workers.EndCause) {
        self.seed = seed
        switch cause {
        case .trap(let place): violation = ("Trap", place)
        case .hang: violation = ("Hang", "no result in \(Workers.cpuSecondsPerSeed) CPU seconds")
        }
    }

    var line: String {
        let detail = violation.map {
            "\($0.check)\t\($0.detail.replacingOccurrences(of: "\n", with: " "))"
        }
        let numbers = [
            seed, traceHash, UInt64(events), simulatedMicroseconds, UInt64(writes), UInt64(reads),
            processorMicroseconds, boundBits,
        ]
        let counts: String = (numbers + tally).map(String.init).joined(separator: " ")
        return (["done", counts] + (detail.map { [$0] } ?? []))
            .joined(separator: "\t")
    }

    init?(line: Substring) {
        let fields = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard fields.count == 2 || fields.count == 4, fields[0] == "done" else { return nil }
        let numbers = fields[1].split(separator: " ").compactMap { UInt64($0) }
        guard numbers.count >= 8 else { return nil }
        seed = numbers[0]
        traceHash = numbers[1]
        events = Int(numbers[2])
        simulatedMicroseconds = numbers[3]
        writes = Int(numbers[4])
        reads = Int(numbers[5])
        processorMicroseconds = numbers[6]
        boundBits = numbers[7]
        tally = Array(numbers[8...])
        if fields.count == 4 { violation = (String(fields[2]), String(fields[3])) }
    }

    /// The command that replays the seed.
    var repetition: String { "kvsim replay \(seed) --trace" }
}
