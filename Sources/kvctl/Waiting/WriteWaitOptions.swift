import ArgumentParser

/// The flags with which `put` and `import` wait until their values have arrived.
struct WriteWaitOptions: ParsableArguments {
    static let discussion: String = """
        With --wait, exits with 0 once all instances of every application (kvctl run --app) that \
        reads the keys run these values. It exits with 1 if a change has stopped, a canary rollout \
        hides a key, or no application reads the keys; the values stay stored. It does not cover \
        readers without --app.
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
}
