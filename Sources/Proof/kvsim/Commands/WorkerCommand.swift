import ArgumentParser
import Foundation
import MartletFleetSimulation
import MartletSimulation
import MartletWatchdog

extension Workers.Mode: ExpressibleByArgument {}

/// The child process that `run` starts. It prints one line per finished seed.
struct WorkerCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "worker", shouldDisplay: false)

    @Option var mode = Workers.Mode.seeds
    @Option var from: UInt64
    @Option var seeds: UInt64
    /// The distance between the crash points of consecutive seeds.
    @Option var stride: Int = 1
    @OptionGroup var options: ScenarioOptions

    func run() {
        let points = mode == .crashPoints ? CrashPoints() : nil
        for seed in from..<from + seeds {
            Watchdog.allow(cpuSeconds: Workers.cpuSecondsPerSeed)
            let start = clock()
            var report: SeedReport =
                mode == .fleet
                ? SeedReport(fleetCase: seed, FleetCases[Int(seed)].run(listener: nil))
                : SeedReport(points?.run(Int(seed) * stride) ?? options.run(seed: seed))
            report.seed = seed
            report.processorMicroseconds =
                UInt64(clock() - start) * 1_000_000 / UInt64(CLOCKS_PER_SEC)
            // Write unbuffered, because the next seed may crash this process.
            FileHandle.standardOutput.write(Data((report.line + "\n").utf8))
        }
    }
}
