import ArgumentParser

/// The flags with which a command waits until its values have arrived.
struct WriteWaitOptions: ParsableArguments {
    static let discussion: String = """
        With --wait, exits with 0 once all readers that kvctl rollout status lists for the keys \
        run the result. It exits with 1 if one rejects it, a canary rollout hides a key, or nothing \
        reads the keys; the change stays stored.
        """

    @OptionGroup var options: WaitOptions

    @Option(
        name: .customLong("app"),
        help: ArgumentHelp(
            "With --wait, wait only for this application. Can be repeated.", valueName: "name"))
    var apps: [ApplicationKeys] = []

    var wait: Bool { options.wait }

    func validate() throws {
        guard wait || apps.isEmpty else { throw ValidationError("--app requires --wait") }
    }

    func check(isDryRun: Bool) throws {
        if isDryRun, wait { throw ValidationError("--dry-run writes nothing; omit --wait") }
    }
}
