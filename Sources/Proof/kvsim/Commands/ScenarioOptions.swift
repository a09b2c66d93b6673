import ArgumentParser
import MartletSimulation

extension Simplification: ExpressibleByArgument {}

/// The options that choose or simplify a seed's scenario.
struct ScenarioOptions: ParsableArguments {
    @Option(
        parsing: .upToNextOption,
        help: "Leave these out: \(Simplification.allCases.map(\.rawValue).joined(separator: ", "))."
    )
    var without: [Simplification] = []

    @Option(help: "End the fault phase after this many simulated milliseconds.")
    var faultMilliseconds: UInt64?

    @Flag(help: "Simulate restores on several members, which have their own seeds.")
    var restores: Bool = false

    func run(seed: UInt64, listener: ((String) -> Void)? = nil) -> RunResult {
        guard !restores else { return RestoreRun(seed: seed).run(listener: listener) }
        let scenario = Scenario(
            seed: seed, without: without, faultMicroseconds: faultMilliseconds.map { $0 * 1_000 })
        return SimulationRun(seed: seed, scenario: scenario).run(listener: listener)
    }

    /// The options as command-line arguments, for a worker process or a printed command.
    var arguments: [String] {
        guard !restores else { return ["--restores"] }
        return (without.isEmpty ? [] : ["--without"] + without.map(\.rawValue))
            + (faultMilliseconds.map { ["--fault-milliseconds", "\($0)"] } ?? [])
    }
}
