import ArgumentParser
import MartletSimulation

struct ReplayCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay", abstract: "Run one seed again, optionally with a trace.")

    @Argument(help: "The seed.")
    var seed: UInt64

    @Flag(help: "Print every event, one per line.")
    var trace = false

    @OptionGroup var options: ScenarioOptions

    func run() throws {
        let result = options.run(seed: seed, listener: trace ? { print($0) } : nil)
        let seconds = Double(result.simulatedMicroseconds) / 1e6
        print(
            """
            seed \(seed): \(result.events) events in \(seconds) simulated seconds, \
            \(result.counts.writes) writes, \(result.counts.reads) reads, trace hash \
            \(String(result.traceHash, radix: 16))
            """)
        if let violation = result.violation {
            print("violation: \(violation)")
            throw ExitCode(1)
        }
        print("no violations")
    }
}
