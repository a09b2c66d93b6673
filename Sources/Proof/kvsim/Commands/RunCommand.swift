import ArgumentParser
import Foundation
import MartletBounds
import MartletSimulation
import Synchronization

struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run many seeds and report every violation.")

    @Option(help: "The number of seeds to run.")
    var seeds: UInt64 = 1_000

    @Option(
        help:
            "The first seed. By default it is derived from the clock, so each run tests new seeds.")
    var from: UInt64?

    @Option(help: "The number of parallel processes.")
    var jobs = ProcessInfo.processInfo.activeProcessorCount

    @Option(help: "Stop after this many seconds, even if seeds remain.")
    var seconds: Double?

    @Flag(help: "Fail if no run reaches one of the bounds at which work is split or rejected.")
    var allBounds = false

    @Flag(help: "Fail if one of the checks never decides.")
    var allChecks: Bool = false

    @OptionGroup var options: ScenarioOptions

    func validate() throws {
        guard jobs > 0 else { throw ValidationError("--jobs must be at least 1.") }
    }

    func run() throws {
        let first = from ?? UInt64(Date().timeIntervalSince1970) * 1_000
        let start = ContinuousClock.now
        let processorSeconds = Self.childSeconds()
        let totals = Mutex(Totals())
        let limit = seconds
        let arguments = options.arguments
        Workers(arguments: arguments, jobs: jobs).run(
            first..<first + seeds,
            stop: { limit.map { start.duration(to: .now) > .seconds($0) } ?? false },
            report: { report in
                totals.withLock { $0.add(report) }
                if let violation = report.violation {
                    print("seed \(report.seed): \(violation.check): \(violation.detail)")
                    print("  \(([report.repetition] + arguments).joined(separator: " "))")
                    fflush(nil)
                }
            })
        let result = totals.withLock { $0 }
        let checks: [(Check, UInt64)] = zip(Check.allCases, result.tally)
            .filter { $0.0.isOfRestores == options.restores }
        for (check, count) in checks { print("check \(check) decided \(count) times") }
        var excessive: [String] = []
        for (exemption, count) in zip(Exemption.allCases, result.exemptedSeeds) where count > 0 {
            let ceiling: Int = exemption.ceiling.count(among: result.seeds)
            print("exemption \(exemption) applied in \(count) seeds, of at most \(ceiling)")
            if count > ceiling { excessive.append("\(exemption)") }
        }
        print(result.summary(from: first, processorSeconds: Self.childSeconds() - processorSeconds))
        let missed = Bound.allCases.filter { result.boundBits & 1 << $0.rawValue == 0 }
        if !missed.isEmpty, !options.restores { print("no run reached these bounds: \(missed)") }
        let idle: [String] = checks.filter { $0.1 == 0 }.map { "\($0.0)" }
        if !idle.isEmpty { print("these checks never decided: \(idle.joined(separator: ", "))") }
        if !excessive.isEmpty {
            print("these exemptions exceed their ceilings: \(excessive.joined(separator: ", "))")
            throw ExitCode(1)
        }
        if allChecks, !idle.isEmpty { throw ExitCode(1) }
        if result.violations > 0 || (allBounds && !missed.isEmpty) { throw ExitCode(1) }
    }

    /// Returns the CPU time of the finished child processes, in seconds.
    private static func childSeconds() -> Double {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_CHILDREN.rawValue), &usage)
        return Double(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec)
            + Double(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6
    }
}

/// The statistics of all seeds.
struct Totals {
    var seeds = 0
    var violations = 0
    private(set) var boundBits: UInt64 = 0
    private(set) var tally: [UInt64] = Array(
        repeating: 0, count: Check.allCases.count + Exemption.allCases.count)
    /// For each exemption, the number of seeds in which it applied.
    private(set) var exemptedSeeds: [Int] = Array(repeating: 0, count: Exemption.allCases.count)
    private var events = 0
    private var simulatedMicroseconds: UInt64 = 0
    private var writes = 0
    private var reads = 0

    mutating func add(_ report: SeedReport) {
        seeds += 1
        if report.violation != nil { violations += 1 }
        boundBits |= report.boundBits
        for (index, count) in report.tally.enumerated() { tally[index] += count }
        for (index, count) in report.tally.dropFirst(Check.allCases.count).enumerated()
        where count > 0 {
            exemptedSeeds[index] += 1
        }
        events += report.events
        simulatedMicroseconds += report.simulatedMicroseconds
        writes += report.writes
        reads += report.reads
    }

    func summary(from first: UInt64, processorSeconds: Double) -> String {
        func text(_ number: Double, _ digits: Int = 1) -> String {
            String(format: "%.\(digits)f", number)
        }
        let hours = Double(simulatedMicroseconds) / 3.6e9
        let minutes = max(processorSeconds / 60, 1e-9)
        return """
            \(seeds) seeds from \(first), \(violations) with a violation
            \(text(hours)) simulated cluster-hours, \(events) events, \(writes) acknowledged writes, \
            \(reads) reads
            \(text(processorSeconds)) CPU seconds: \(text(hours / minutes)) cluster-hours per CPU-minute
            """
    }
}
