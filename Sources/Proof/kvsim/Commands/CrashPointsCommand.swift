import ArgumentParser
import Foundation
import MartletSimulation
import Synchronization

struct CrashPointsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crash-points",
        abstract: "Cut power at every disk call of scripted scenarios, with torn writes.")

    @Option(help: "The number of parallel processes.")
    var jobs = ProcessInfo.processInfo.activeProcessorCount

    @Option(help: "Run only the crash point with this number.")
    var only: Int?

    @Option(help: "Run only the crash points whose numbers are multiples of this.")
    var stride: Int = 1

    @Flag(help: "With --only, print every event.")
    var trace = false

    func validate() throws {
        guard jobs > 0, stride > 0 else {
            throw ValidationError("--jobs and --stride must be at least 1.")
        }
    }

    func run() throws {
        let points = CrashPoints()
        if let only {
            guard (0..<points.count).contains(only) else {
                throw ValidationError("There are \(points.count) crash points, numbered from 0.")
            }
            print(points.label(only))
            let result = points.run(only, listener: trace ? { print($0) } : nil)
            print(result.violation.map { "violation: \($0)" } ?? "no violations")
            if result.violation != nil { throw ExitCode(1) }
            return
        }
        for part in points.summary { print("\(part.points) points: \(part.name)") }
        let broken = Mutex(0)
        // Each process first enumerates the points, which costs as much as running ten of them.
        let workers = Workers(
            mode: .crashPoints, arguments: ["--stride", "\(stride)"], jobs: jobs,
            seedsPerProcess: 250)
        let selected: Int = (points.count - 1) / stride + 1
        workers.run(0..<UInt64(selected)) { [stride] report in
            guard let violation = report.violation else { return }
            broken.withLock { $0 += 1 }
            let number: Int = Int(report.seed) * stride
            print("point \(number): \(violation.check): \(violation.detail)")
            print("  \(points.label(number))")
            print("  kvsim crash-points --only \(number) --trace")
        }
        let count = broken.withLock { $0 }
        print("\(selected) of \(points.count) crash points, \(count) with a violation")
        if count > 0 { throw ExitCode(1) }
    }
}
