import ArgumentParser
import KVCore
import MartletChanges
import MartletClientCommand

/// The flag that records the reason for a change.
struct ReasonOption: ParsableArguments {
    @Option(
        name: [.customShort("m"), .customLong("reason")],
        help: "Reason to record in the change history and the audit log.")
    var text: String = ""

    func validate() throws {
        guard String(validating: text.rawBytes, as: UTF8.self) != nil else {
            throw ValidationError(
                "the reason is not UTF-8; set the terminal to UTF-8, or use only ASCII characters")
        }
        let limit: Int = EntryExtras.maximumReasonBytes
        guard text.utf8.count <= limit else {
            throw ValidationError("the reason has \(text.utf8.count) bytes; the limit is \(limit)")
        }
    }
}

/// The flags of every command that makes a plan, also of one whose keys no program reads.
struct PlanOptions: ParsableArguments {
    @OptionGroup var reason: ReasonOption

    @Flag(help: "Show what would change, and what the server would reject, without writing.")
    var dryRun: Bool = false

    var settings: WriteSettings {
        var settings = WriteSettings()
        settings.reason = reason.text
        settings.isDryRun = dryRun
        return settings
    }

    func check(_ waiting: WaitOptions) throws(ValidationError) {
        if dryRun, waiting.wait { throw ValidationError("--dry-run writes nothing; omit --wait") }
    }
}

/// The flags of every command that writes values.
struct WriteOptions: ParsableArguments {
    static let discussion: String = """
        With --wait, exits with 0 once all readers that kvctl readers lists for the keys \
        run the result. It exits with 1 if one rejects it, a canary rollout hides a key, or nothing \
        reads the keys; the change stays stored.
        """

    @OptionGroup var plan: PlanOptions

    @Option(
        help: ArgumentHelp(
            "Revert the change unless it is confirmed within this duration.", valueName: "time"))
    var confirmWithin: DurationArgument?

    @OptionGroup var waiting: WaitOptions

    @Option(
        name: .customLong("app"),
        help: ArgumentHelp(
            "With --wait, wait only for this application. Can be repeated.", valueName: "name"))
    var apps: [ApplicationKeys] = []

    var isDryRun: Bool { plan.dryRun }

    func validate() throws {
        try plan.check(waiting)
        guard waiting.wait || apps.isEmpty else { throw ValidationError("--app requires --wait") }
        if let confirmWithin, confirmWithin.duration < .seconds(1) {
            throw ValidationError(
                "--confirm-within must be at least 1s; for ten minutes, write 10m")
        }
    }

    func settings(_ atomicity: AtomicOption? = nil, _ consent: ConsentOption? = nil)
        -> WriteSettings
    {
        var settings: WriteSettings = plan.settings
        settings.confirmationSeconds = confirmWithin?.wholeSeconds
        settings.allowsBatches = atomicity?.atomic == false
        settings.hasConsent = consent?.yes == true
        return settings
    }
}

/// The flag of the commands that compute their writes.
struct AtomicOption: ParsableArguments {
    /// Nil if neither flag is given.
    @Flag(
        inversion: .prefixedNo,
        help: """
            Write one transaction or nothing, which is the default, or allow batches if the change \
            exceeds the server's limits.
            """)
    var atomic: Bool?
}

/// The flag of the commands that may ask before they write.
struct ConsentOption: ParsableArguments {
    @Flag(name: .shortAndLong, help: "Do not ask before writing.")
    var yes: Bool = false
}
