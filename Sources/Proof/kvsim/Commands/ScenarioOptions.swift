import ArgumentParser
import Simulation

extension Simplification: ExpressibleByArgument {}

/// The options that simplify a seed's scenario.
struct ScenarioOptions: ParsableArguments {
    @Option(
        parsing: .upToNextOption,
        help: "Leave these out: \(Simplification.allCases.map(\.rawValue).joined(separator: ", "))."
    )
    var without: [Simplification] = []

    @Option(help: "End the fault phase after this many simulated milliseconds.")
    var faultMilliseconds: UInt64?

    func scenario(seed: UInt64) -> Scenario {
        Scenario(
            seed: seed, without: without, faultMicroseconds: faultMilliseconds.map { $0 * 1_000 })
    }

    /// The options as command-line arguments, for a worker process or a printed command.
    var arguments: [String] {
        (without.isEmpty ? [] : ["--without"] + without.map(\.rawValue))
            + (faultMilliseconds.map { ["--fault-milliseconds", "\($0)"] } ?? [])
    }
}
