import Dispatch
import Foundation
import MartletWatchdog
import Synchronization

/// Runs seeds in child processes, so that a failed precondition is reported like any other
/// violation.
struct Workers: Sendable {
    /// Whether the numbers to run are seeds, crash points or cases of rolling changes.
    enum Mode: String, Sendable, CaseIterable {
        case seeds
        case crashPoints
        case fleet
    }
    /// Why a child ended in the middle of a seed.
    enum EndCause: Sendable {
        case trap(String)
        case hang
    }

    var mode = Mode.seeds
    /// The arguments for every worker, such as the scenario's simplifications.
    var arguments: [String] = []
    /// Extra environment variables for the child processes.
    var environment: [String: String] = [:]
    /// The number of parallel child processes.
    var jobs = 2
    /// The number of seeds that one child process runs.
    var seedsPerProcess: UInt64 = 50
    /// Whether a seed that crashed its process is rerun to find the source location.
    var explainsTraps = true
    /// A seed that needs more has hung. One takes under a second in an optimized build.
    static let cpuSecondsPerSeed: Int = 120

    /// Runs the seeds and passes each report to `report` as it arrives, in any order.
    ///
    /// - Parameter stop: Called before each child process starts. Returning true ends the run.
    func run(
        _ seeds: Range<UInt64>, stop: @escaping @Sendable () -> Bool = { false },
        report: @escaping @Sendable (SeedReport) -> Void
    ) {
        let next = Mutex(seeds.lowerBound)
        let threads = DispatchGroup()
        for _ in 0..<jobs {
            threads.enter()
            // Under root, Dispatch's threads reset the nice value, which their children inherit.
            Thread.detachNewThread {
                defer { threads.leave() }
                while !stop() {
                    let first: UInt64 = next.withLock { value in
                        defer { value += seedsPerProcess }
                        return value
                    }
                    guard first < seeds.upperBound else { return }
                    runChunk(first..<min(first + seedsPerProcess, seeds.upperBound), report)
                }
            }
        }
        threads.wait()
    }

    private func runChunk(_ seeds: Range<UInt64>, _ report: (SeedReport) -> Void) {
        var first = seeds.lowerBound
        while first < seeds.upperBound {
            let child = launch(workerArguments(from: first, to: seeds.upperBound))
            let reports = child.output.split(separator: "\n").compactMap { SeedReport(line: $0) }
            for done in reports { report(done) }
            first = (reports.last?.seed).map { $0 + 1 } ?? first
            guard first < seeds.upperBound else { return }
            // The child ended in the middle of this seed.
            report(SeedReport(endOf: first, cause: child.wasStopped ? .hang : .trap(place(first))))
            first += 1
        }
    }

    private func workerArguments(from first: UInt64, to end: UInt64) -> [String] {
        ["worker", "--mode", mode.rawValue, "--from", "\(first)", "--seeds", "\(end - first)"]
            + arguments
    }

    /// Reruns a seed with backtraces enabled, and returns the message and location of its crash.
    private func place(_ seed: UInt64) -> String {
        guard explainsTraps else { return "a failed precondition" }
        let output = launch(workerArguments(from: seed, to: seed + 1), backtrace: true).output
        let lines = output.split(separator: "\n")
        let message = lines.first { $0.contains("failure:") || $0.contains("Fatal error:") }
        let frame = lines.first { $0.contains(" at ") && $0.contains("/Sources/") }
        let file = frame.flatMap { line in
            line.range(of: "/Sources/").map { line[$0.upperBound...] }
        }
        return [message.map { $0.drop { "* ".contains($0) } }, file].compactMap { $0 }
            .joined(separator: " at ")
    }

    private func launch(
        _ arguments: [String], backtrace: Bool = false
    ) -> (output: String, wasStopped: Bool) {
        let child = Process()
        child.executableURL = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
        child.arguments = arguments
        child.environment = ProcessInfo.processInfo.environment
            .merging(environment) { _, new in new }
            .merging(["SWIFT_BACKTRACE": backtrace ? "enable=yes,color=no" : "enable=no"]) {
                _, new in new
            }
        let pipe = Pipe()
        child.standardOutput = pipe
        child.standardError = backtrace ? pipe : FileHandle.nullDevice
        do {
            try child.run()
        } catch {
            preconditionFailure("cannot start a worker process: \(error)")
        }
        let data = pipe.fileHandleForReading.readDataToEndOfFile()
        child.waitUntilExit()
        let wasStopped: Bool =
            child.terminationReason == .uncaughtSignal && child.terminationStatus == Watchdog.signal
        return (String(decoding: data, as: UTF8.self), wasStopped)
    }
}
