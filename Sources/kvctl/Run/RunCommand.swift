import ArgumentParser
import Glibc
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletFileAccess
import MartletRollingCore
import MartletSettings

/// `kvctl run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run a program with its configuration, and restart it on every change.",
        usage: "kvctl run [<options>] <prefix> ... -- <program> [<argument> ...]",
        discussion: """
            The keys under each prefix become environment variables: "/shop/db/host" is DB_HOST. \
            A later prefix overrides an earlier one. --env, --json and --dir also write the values \
            to files. With --expand, a key named like application.yaml or .env contributes its \
            settings instead of its text. The values are invalid if a prefix has no keys, or if a \
            key fits into none of these outputs.

            The program is restarted, or receives --signal, whenever the result changes. If the \
            new values are invalid, or the cluster is unreachable, it keeps the previous ones. \
            With --app, the instances of an application take turns, and a change that \
            fails on one of them stops. Follow it with kvctl rollout status --app NAME.

            INT, TERM, HUP, QUIT, USR1 and USR2 are forwarded to the program. When it exits, kvctl \
            exits with its exit code. If kvctl is killed, the program is stopped too.

              kvctl run /shared/ /shop/ -- ./shop
              kvctl run /shop/ --expand --config-profile prod --cache shop.cache -- ./shop
              kvctl run /nginx/ --dir conf.d --signal HUP -- nginx -g 'daemon off;'
              kvctl run /shop/ --once -- ./migrate
              kvctl run /shop/ --app shop --ready http://localhost:8080/ -- ./shop
            """)

    /// The value of `--stop-signal`.
    struct Signal: ExpressibleByArgument, Sendable {
        private static let numbers: KeyValuePairs<String, Int32> = [
            "HUP": SIGHUP, "INT": SIGINT, "QUIT": SIGQUIT, "TERM": SIGTERM, "USR1": SIGUSR1,
            "USR2": SIGUSR2, "WINCH": SIGWINCH,
        ]
        static var allValueStrings: [String] { numbers.map(\.key) }

        let number: Int32

        init?(argument: String) {
            let name = argument.uppercased().trimmingPrefix("SIG")
            guard let known = Self.numbers.first(where: { $0.key == name || "\($0.value)" == name })
            else { return nil }
            number = known.value
        }
    }

    /// The value of `--signal`.
    struct ReloadSignal: ExpressibleByArgument, Sendable {
        static var allValueStrings: [String] { Signal.allValueStrings + ["none"] }

        let number: Int32

        init?(argument: String) {
            let isNone: Bool = argument.lowercased() == "none"
            guard let known = isNone ? ProgramPolicy.noSignal : Signal(argument: argument)?.number
            else { return nil }
            number = known
        }
    }

    @Flag(help: "Start nothing, and print the profiles, the files and each variable's source.")
    var explain: Bool = false

    @Flag(help: "With --explain, also print the values.")
    var showValues: Bool = false

    @Flag(
        help: """
            Read the configuration once, and ignore changes. With --app, use the values that a new \
            instance would get.
            """)
    var once: Bool = false

    @Option(
        help: """
            Send this signal on a change, instead of restarting the program. It then gets only \
            files, and no variables. Use none for a program that watches its files.
            """)
    var signal: ReloadSignal?

    @Option(help: "Stop the program with this signal, instead of TERM. kvctl treats it as TERM.")
    var stopSignal: Signal?

    @Option(
        help: ArgumentHelp(
            "Use values only if this shell command succeeds with their files and variables. "
                + "{{.src}} is a staged copy of --dir, --env or --json.", valueName: "command"))
    var check: String?

    @Option(help: "The time between TERM and KILL for the program's processes.")
    var grace = DurationArgument(.seconds(30))

    @Option(help: "Wait this long after a change, and merge further changes into it.")
    var debounce: DurationArgument?

    @Option(
        help: """
            A change counts as applied once the program has run this long with it. If the program \
            exits sooner, it is restarted with the previous values. Its first start falls back only \
            with this flag, --app or --as, because it may be a job. (default: 5s)
            """)
    var minUptime: DurationArgument?

    @Option(
        help: ArgumentHelp(
            "Save the applied values here, and start from them if the cluster is unreachable.",
            valueName: "file"),
        completion: .file())
    var cache: String?

    @Option(
        help: ArgumentHelp(
            "Let this one of the prefixes have no keys. Can be repeated.", valueName: "prefix"))
    var optional: [String] = []

    @Flag(help: "Set no environment variables, and only write the files.")
    var noVariables: Bool = false

    @OptionGroup(title: "Rolling change options") var rolling: RollingOptions
    @OptionGroup(title: "Delivery options") var delivery: DeliveryOptions
    @OptionGroup(title: "Registration options") var registration: RegistrationOptions
    @OptionGroup var globals: GlobalOptions

    @Argument(
        help: ArgumentHelp(
            "The key prefixes, and after -- the program with its arguments.",
            valueName: "prefix... -- program"))
    private var operands: [String] = []

    /// `ArgumentRewriting` leaves a `--` among the operands.
    var prefixes: [String] { Array(operands.prefix { $0 != "--" }) }
    var command: [String] { Array(operands.dropFirst(prefixes.count + 1)) }

    func validate() throws {
        if showValues, !explain { throw ValidationError("--show-values requires --explain") }
        if command.isEmpty, !explain {
            throw ValidationError("the program is missing; put it after --")
        }
        if prefixes.isEmpty || prefixes.contains("") {
            throw ValidationError("a prefix is missing or empty; name one, such as /shop/")
        }
        if let signal, signal.number == stopSignal?.number {
            throw ValidationError("--signal and --stop-signal must differ")
        }
        if check?.allSatisfy(\.isWhitespace) == true { throw ValidationError("--check is empty") }
        if check?.contains(PathPlaceholder.staged) == true, !delivery.hasFiles {
            throw ValidationError("{{.src}} in --check requires --dir, --env or --json")
        }
        if cache == "" { throw ValidationError("--cache has an empty name") }
        if once, signal != nil || debounce != nil || minUptime != nil || rolling.configuresTurns {
            throw ValidationError(
                "--once ignores changes; omit --signal, --debounce, --min-uptime and all rolling "
                    + "change options but --app"
            )
        }
        if rolling.drain != nil, !registers {
            throw ValidationError("--drain requires --put, --service or --probes")
        }
        if rolling.service != nil, !registration.put.isEmpty {
            throw ValidationError(
                "--put registers the program, and --service names an agent's registration; use one")
        }
        if let signal { try validateReload(by: signal) }
        try validateOptionalPrefixes()
        for pair in registration.put where rolling.app != nil {
            if prefixes.contains(where: {
                pair.key.starts(with: DirectoryPrefix($0.rawBytes).bytes)
            }
            ) {
                throw ValidationError(
                    "--put \(String(rawBytes: pair.key).shellQuoted) is part of the configuration, so "
                        + "each turn would be another change; register it outside of the prefixes")
            }
        }
        if noVariables, !delivery.hasFiles {
            throw ValidationError("--no-variables requires --env, --json or --dir")
        }
    }

    private func validateReload(by signal: ReloadSignal) throws {
        guard delivery.hasFiles else {
            throw ValidationError(
                "--signal requires --dir, --env or --json, because a running program's variables "
                    + "cannot change; without --signal, kvctl restarts the program")
        }
        if signal.number == ProgramPolicy.noSignal, check?.contains(PathPlaceholder.staged) == false
        {
            throw ValidationError(
                "with --signal none, --check must read {{.src}}; otherwise the program would load "
                    + "the files before they have passed")
        }
    }

    private func validateOptionalPrefixes() throws {
        let read: [[UInt8]] = prefixes.map { DirectoryPrefix($0.rawBytes).bytes }
        for name in optional where !read.contains(DirectoryPrefix(name.rawBytes).bytes) {
            throw ValidationError(
                "--optional \(name.shellQuoted) is none of the prefixes; list it among them too, "
                    + "because their order decides which value wins")
        }
    }

    /// After a reload, the variables of the start would hide the files' newer values.
    var setsVariables: Bool { !noVariables && signal == nil }

    /// Whether the user has said that the program keeps running. Any other may be a job, which must
    /// fail rather than succeed with outdated values.
    var isService: Bool {
        let hasUptime: Bool = minUptime?.duration ?? .zero > .zero
        return !once && (rolling.app != nil || delivery.subscriber != nil || hasUptime)
    }

    /// A job only reads its application's proven version, and is none of its instances.
    var joinedApp: ApplicationKeys? { once ? nil : rolling.app }

    private var registers: Bool {
        !registration.put.isEmpty || rolling.service != nil || rolling.probes != nil
    }

    var policy: ProgramPolicy {
        let isRolling: Bool = joinedApp != nil
        return ProgramPolicy(
            name: command[0], reloadSignal: signal?.number,
            minimumUptime: minUptime?.duration ?? (once ? .zero : Subscriber.settlingTime),
            checksReadiness: rolling.hasCheck, checksLiveness: rolling.live != nil,
            registers: isRolling && registers, drain: rolling.drainTime,
            rejoinTime: rolling.probes == nil ? .zero : rolling.drainTime,
            readyTimeout: rolling.readyTimeout?.duration ?? .seconds(300))
    }

    func run() async throws {
        DeliveryOptions.noteMistakenProfile(globals.connection.profile)
        let client: KVClient = try globals.makeClient()
        if delivery.reportStderr, delivery.subscriber == nil, rolling.app == nil {
            throw CommandFailure.usage("--report-stderr requires --as or --app")
        }
        let source = try ConfigurationSource(
            client, prefixes: prefixes.map { DirectoryPrefix($0.rawBytes).bytes },
            subscriber: delivery.subscriber, cachePath: cache,
            applicationTTL: rolling.app.map { _ in registration.ttl.seconds })
        if explain { return try await printExplanation(source) }
        if policy.registers, !rolling.hasCheck {
            Output.printError(
                "warning: without --ready, the program gets requests before it can serve")
        }
        // Servers use HUP to reload, and the JVM uses QUIT for a thread dump.
        try await Supervisor.supervise(
            reloadSignals: [SIGHUP, SIGQUIT], stopSignal: stopSignal?.number ?? SIGTERM
        ) { supervisor in
            var runner = try ProgramRunner(self, client, source, supervisor)
            return try await runner.run()
        }
    }
}
