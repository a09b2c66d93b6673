import ArgumentParser

@main
struct KVSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvsim",
        abstract: "Simulates whole Martlet clusters under faults and checks their invariants.",
        discussion: """
            A simulation run is derived from one seed, and is the same on every machine.

              kvsim run --seeds 1000             1,000 runs of about one simulated minute
              kvsim run --seeds 50 --from 700    50 runs, starting at seed 700
              kvsim replay 712                   repeat one run
              kvsim replay 712 --trace           print the events of one run
              kvsim shrink 712                   minimize a failing seed's faults and duration
              kvsim crash-points                 cut power at every disk call of scripted scenarios
              kvsim fleet                        check rolling changes in every small case

            Exit codes: 0 no violation, 1 a violation, 64 invalid usage.
            """,
        subcommands: commands)

    private static var commands: [ParsableCommand.Type] {
        var commands: [ParsableCommand.Type] = [
            RunCommand.self, ReplayCommand.self, ShrinkCommand.self, CrashPointsCommand.self,
            FleetCommand.self, WorkerCommand.self,
        ]
        #if MUTATIONS
            commands.append(MutantsCommand.self)
        #endif
        return commands
    }
}
