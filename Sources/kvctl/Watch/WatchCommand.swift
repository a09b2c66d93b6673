import ArgumentParser
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand

/// `kvctl watch`.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Stream changes, keep files up to date, or run a command on every change.",
        discussion: """
            Resumes without missing events after a connection or server failure.

            A command after "--" runs once for the current state, then once per revision that \
            changes it, never concurrently. It receives the events as JSON lines on stdin, and \
            the last event in ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY, ETCD_WATCH_VALUE (for text \
            up to 64 KiB) and ETCD_WATCH_REVISION. If it fails, kvctl reports the failure and \
            redelivers the events with the next change. For a program that keeps running, use \
            `kvctl run`.

            --env and --json write the current values to a file before the command runs. The key \
            "config/db/host" becomes the variable DB_HOST, or the JSON property "db/host". With \
            --expand, a key named like application.yaml, app.json, app.properties or .env \
            contributes its settings instead: server.port becomes SERVER_PORT. If a document is \
            invalid, a key fits into no file, or no key is left, the files keep their content and \
            the command does not run.

            --dir keeps a directory equal to the prefix, with one file per key. All files change \
            together, and files that kvctl did not write are left alone.

            With --as, the watch receives the values of rollouts that target NAME. It reports the \
            last revision for which the command succeeded, and any failure. The command can write \
            a failure reason to the file $MARTLET_REASON. To read the same values as the watch, \
            it passes --as "$MARTLET_INSTANCE" to kvctl get or kvctl export.

              kvctl watch config/ --prefix
              kvctl watch config/ --prefix --debounce 200ms -- systemctl reload web
              kvctl watch config/ --prefix --env /run/web.env --debounce 3s \\
                -- systemctl restart web
              kvctl watch config/ --prefix --dir ./live --as web-1,region=eu -- ./reload.sh
              kvctl watch flag -- sh -c 'echo "flag is $ETCD_WATCH_VALUE"'
            """)

    @OptionGroup var range: RangeArguments

    @Option(help: "Start at this past or future revision.")
    var rev: Int64 = 0

    @Flag(help: "Also print the previous key-value pair of each event.")
    var prevKv = false

    @Flag(help: "Print periodic progress notifications.")
    var progressNotify = false

    @Flag(inversion: .prefixedNo, help: "Whether to run the command for the current state first.")
    var initial = true

    @OptionGroup(title: "Delivery options") var delivery: DeliveryOptions

    @Option(help: "Wait this long after a change, and merge further changes into one run.")
    var debounce: DurationArgument?

    @Option(
        help: ArgumentHelp(
            "When the command fails: retry at the next change, or stop. A watch that writes "
                + "files also retries with backoff."))
    var onError = WatchRunner.FailurePolicy.retry

    @OptionGroup var globals: GlobalOptions

    @Argument(parsing: .postTerminator, help: "A command and its arguments.")
    var command: [String] = []

    func validate() throws {
        try range.checkForRead()
        if delivery.subscriber != nil, rev != 0 || prevKv || progressNotify {
            throw ValidationError(
                "--as starts from the current state; omit --rev, --prev-kv and --progress-notify"
            )
        }
        if delivery.expand, delivery.env == nil, delivery.json == nil {
            throw ValidationError("--expand requires --env or --json")
        }
        if !delivery.exclude.isEmpty, !delivery.hasFiles {
            throw ValidationError("--exclude requires --env, --json or --dir")
        }
        let isInterval: Bool = !range.prefix && !range.isSingleKey
        if delivery.dir != nil, range.key.isEmpty || isInterval {
            throw ValidationError("--dir requires a prefix, such as config/")
        }
        if command.isEmpty,
            !initial || (onError != .retry && !delivery.expand && delivery.dir == nil)
                || (debounce != nil && !delivery.hasFiles)
        {
            throw ValidationError(
                "--debounce, --no-initial and --on-error require a command after --")
        }
        if delivery.hasFiles, rev != 0 || !initial {
            throw ValidationError(
                "--env, --json and --dir start from the current state; omit "
                    + (rev != 0 ? "--rev" : "--no-initial"))
        }
    }

    /// The values before the first event. `--dir` implies that the key is a directory.
    private var emptyValues: PrefixValues {
        let key: [UInt8] = range.key.rawBytes
        if delivery.dir != nil { return PrefixValues(prefix: DirectoryPrefix(key).bytes) }
        return range.prefix ? PrefixValues(prefix: key) : PrefixValues(rangeFrom: key)
    }

    private var keys: KeyRange { delivery.dir == nil ? range.range : .prefix(emptyValues.prefix) }

    private var options: WatchOptions {
        var options = WatchOptions(keys)
        options.startRevision = rev
        options.previousValues = prevKv
        options.progressNotifications = progressNotify
        return options
    }

    func run() async throws {
        try range.checkIsRangeMeant()
        if delivery.reportStderr, delivery.subscriber == nil {
            throw CommandFailure.usage("--report-stderr requires --as")
        }
        if delivery.hasFiles { DeliveryOptions.noteMistakenProfile(globals.connection.profile) }
        let client = try globals.makeClient()
        let reader: Subscription? = try delivery.subscriber.map {
            Subscription(
                $0, client, StatusPublisher(client, of: try SubscriberOption.identity($0)),
                to: keys, named: range.key)
        }
        // The hint must not delay the start of the watch.
        let hint = Task { if !delivery.hasFiles { await range.noteNoMatch(client) } }
        defer { hint.cancel() }
        let feed = ChangeFeed(
            client: client, options: options, subscriber: reader,
            keepsState: !command.isEmpty || delivery.hasFiles)
        if feed.keepsState {
            let runner = WatchRunner(
                feed: feed, delivery: delivery.hasFiles ? delivery : nil, emptyValues: emptyValues,
                command: command, runsInitially: initial, debounce: debounce?.duration,
                onFailure: onError, wording: try delivery.beginReports(),
                checkEmptyStart: { try await checkEmptyStart(client) })
            return try await Supervisor.supervise(runner.run)
        }
        try await feed.follow { batch, _ in
            if !batch.events.isEmpty {
                Output.write(globals.printer.watch(batch.events, revision: batch.revision))
            }
            await reader?.reportApplied(batch.revision)
        }
    }

    /// A slip is an error even with `--allow-empty`, or with the files of an earlier run.
    private func checkEmptyStart(_ client: KVClient) async throws {
        let hints = SlashHint(client)
        let slip: String? =
            if case .key(let key) = keys {
                await hints.hint(forKey: key, directoryAdvice: "add --prefix")
            } else {
                await hints.hint(forPrefix: emptyValues.prefix)
            }
        if let slip { throw CommandFailure.usage(slip) }
    }
}

extension WatchRunner.FailurePolicy: ExpressibleByArgument {}
