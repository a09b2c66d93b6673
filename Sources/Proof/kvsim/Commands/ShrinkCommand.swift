import ArgumentParser
import MartletSimulation
import Synchronization

struct ShrinkCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shrink",
        abstract: "Minimize the faults and the duration with which a seed fails.")

    @Argument(help: "The seed.")
    var seed: UInt64

    func run() throws {
        var options = ScenarioOptions()
        options.without = []
        options.restores = false
        options.faultMilliseconds = nil
        guard let check = failure(options) else {
            print("seed \(seed) has no violation")
            return
        }
        print("seed \(seed) fails \(check)")
        var milliseconds = Scenario(seed: seed).faultMicroseconds / 1_000
        for simplification in Simplification.allCases {
            var simpler = options
            simpler.without.append(simplification)
            if failure(simpler) == check {
                options = simpler
                print("  without \(simplification.rawValue): still fails")
            }
        }
        var step = milliseconds / 2
        while step >= 50 {
            var shorter = options
            shorter.faultMilliseconds = milliseconds - step
            if failure(shorter) == check {
                milliseconds -= step
                options = shorter
                print("  with faults for \(milliseconds) ms: still fails")
            }
            step = min(step / 2, milliseconds / 2)
        }
        print((["kvsim replay \(seed) --trace"] + options.arguments).joined(separator: " "))
        throw ExitCode(1)
    }

    /// Runs the scenario in a child process and returns the name of the failed check, if any.
    private func failure(_ options: ScenarioOptions) -> String? {
        let check = Mutex<String?>(nil)
        Workers(arguments: options.arguments, jobs: 1).run(seed..<seed + 1) { report in
            check.withLock { $0 = report.violation?.check }
        }
        return check.withLock { $0 }
    }
}
