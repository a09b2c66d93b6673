import ArgumentParser
import Foundation
import MartletFleetSimulation
import MartletSimulation
import Synchronization

struct FleetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fleet",
        abstract: "Check the promises of rolling changes in every small case.")

    @Option(help: "The number of cases. The first ones are a sample of all.")
    var cases: Int = FleetCases.count

    @Option(help: "The number of parallel processes.")
    var jobs: Int = ProcessInfo.processInfo.activeProcessorCount

    @Option(help: "Run only the case with this number.")
    var only: Int?

    @Flag(help: "With --only, print every event.")
    var trace: Bool = false

    func validate() throws {
        guard 1...FleetCases.count ~= cases, 0..<FleetCases.count ~= (only ?? 0) else {
            throw ValidationError("There are \(FleetCases.count) cases, numbered from 0.")
        }
    }

    func run() throws {
        if let only { return try replay(FleetCases[only]) }
        let broken = Mutex<[String: Int]>([:])
        let excused = Mutex<[FleetExcuse: UInt64]>([:])
        Workers(mode: .fleet, jobs: jobs, seedsPerProcess: 200).run(0..<UInt64(cases)) { report in
            for (excuse, count) in zip(FleetExcuse.allCases, report.tally) {
                excused.withLock { $0[excuse, default: 0] += count }
            }
            guard let violation = report.violation else { return }
            broken.withLock { $0[violation.check, default: 0] += 1 }
            print("case \(report.seed): \(violation.check): \(violation.detail)")
            print("  kvsim fleet --only \(report.seed) --trace")
        }
        var isExcessive = false
        for excuse in FleetExcuse.allCases {
            let count = Int(excused.withLock { $0[excuse] } ?? 0)
            let ceiling: Int = Ceiling(permille: excuse.ceilingPermille).count(among: cases)
            print("excused in \(count) cases, of at most \(ceiling): \(excuse.rawValue)")
            if count > ceiling { isExcessive = true }
        }
        if isExcessive { print("an excuse exceeds its ceiling") }
        let counts: [String: Int] = broken.withLock { $0 }
        for (check, count) in counts.sorted(by: <) { print("\(check): \(count)") }
        print("\(cases) cases, \(counts.values.reduce(0, +)) with a violation")
        if !counts.isEmpty || isExcessive { throw ExitCode(1) }
    }

    private func replay(_ fleet: any FleetScenario) throws {
        print(fleet)
        guard let violation = fleet.run(listener: trace ? { print($0) } : nil).violation else {
            return print("no violations")
        }
        print("violation: \(violation.check): \(violation.detail)")
        throw ExitCode(1)
    }
}
