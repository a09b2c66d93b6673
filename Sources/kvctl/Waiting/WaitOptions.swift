import ArgumentParser
import MartletClientCommand

/// The flags of commands that can wait for a change to reach its readers.
struct WaitOptions: ParsableArguments {
    private static let defaultTimeout = DurationArgument(.seconds(600))

    @Flag(help: "Wait until the readers have applied the values.")
    var wait: Bool = false

    @Option(
        help: ArgumentHelp(
            "With --wait, exit with 4 after this duration (default: 10m).", valueName: "time"))
    private var timeout: DurationArgument?

    func validate() throws {
        guard wait || timeout == nil else { throw ValidationError("--timeout requires --wait") }
    }

    /// Starts the time limit. Without `--wait`, it is over at once.
    func begin() -> WaitLoop {
        wait ? WaitLoop(limit: timeout ?? Self.defaultTimeout) : .once
    }
}
