import FoundationEssentials
import KVRollouts
import MartletClientCommand
import MartletRollingCore

/// Renders, validates and writes the values of `kvctl run`.
struct ProgramDelivery {
    /// A state, and what the program sees of it.
    struct Values: ProgramValues {
        let state: ConfigurationState
        let content: Delivery.Content
        let ignoredKeys: Set<Data>
        let omittedKeys: Set<Data>

        var stagedRevisions: Set<Int64> { Set(state.staged.values.joined()) }

        static func == (left: Values, right: Values) -> Bool { left.content == right.content }

        func changedPrefixes(since other: Values) -> [Application.Prefix] {
            zip(state.prefixes, other.state.prefixes).filter(!=).map { Data($0.0.prefix) }
        }
    }

    /// Both are as in the agent's templates.
    static let stagedPlaceholder: String = "{{.src}}"
    private static let checkTimeout: Duration = .seconds(30)

    private let options: RunCommand
    private var delivery: Delivery
    /// What the program has got last, or what an earlier run has left.
    private var published: Delivery.Content?

    init(_ options: RunCommand) {
        self.options = options
        delivery = Delivery(options.delivery, setsEnvironment: !options.noVariables)
    }

    mutating func version(of state: ConfigurationState) throws(CommandFailure) -> ProgramVersion<
        Values
    > {
        guard options.allowEmpty || !state.isEmpty else {
            throw Delivery.noKeys(under: state.prefixes)
        }
        let content: Delivery.Content = try delivery.render(state.prefixes)
        return ProgramVersion(
            values: Values(
                state: state, content: content, ignoredKeys: delivery.ignoredKeys,
                omittedKeys: delivery.omittedKeys),
            revision: state.revision,
            changedAt: state.modified > 0 ? state.modified : state.revision)
    }

    /// For states other than the newest, whose warnings are not to be remembered.
    func validVersion(of state: ConfigurationState) -> ProgramVersion<Values>? {
        var copy: ProgramDelivery = self
        return try? copy.version(of: state)
    }

    func comparison(of state: ConfigurationState) -> StagedChange.Comparison {
        delivery.comparison(of: state.prefixes)
    }

    func variables(_ values: Values) -> [String: String] {
        var variables: [String: String] = values.content.variables
        if let identity = options.delivery.subscriber {
            variables[SubscriberOption.variable] = identity
        }
        return variables
    }

    /// Runs `--check`. A command that does not name the staged copy, such as `nginx -t`, reads the
    /// real paths, so the new files are there while it runs.
    mutating func validate(_ values: Values) async throws(CommandFailure) {
        guard var command = options.check else { return }
        var staged: Delivery.StagedCopy?
        defer { if let staged { staged.remove() } else { restore() } }
        if command.contains(Self.stagedPlaceholder) {
            let copy: Delivery.StagedCopy = try delivery.stage(values.content)
            // nginx and the shell's `.` look for a relative path elsewhere.
            let base: String =
                copy.path.hasPrefix("/") ? "" : FileManager.default.currentDirectoryPath + "/"
            command.replace(Self.stagedPlaceholder, with: (base + copy.path).shellQuoted)
            staged = copy
        } else {
            if published == nil { published = delivery.existing(or: values.content) }
            try write(values.content)
        }
        let check = ShellCheck(
            flag: "--check", command: "exec >&2; " + command, timeout: Self.checkTimeout)
        if let problem = try await check.run(environment: variables(values)) {
            throw CommandFailure(problem)
        }
    }

    /// Writes the files. After a failure, they have their previous content.
    mutating func publish(_ values: Values) throws(CommandFailure) {
        do throws(CommandFailure) {
            try write(values.content)
            published = values.content
        } catch {
            restore()
            throw error
        }
    }

    func finish() { delivery.directory?.removeReplacedVersions() }

    private mutating func restore() {
        do throws(CommandFailure) {
            if let published { try write(published) }
        } catch {
            Output.printError("cannot restore the previous files: \(error.text)")
        }
    }

    private mutating func write(_ content: Delivery.Content) throws(CommandFailure) {
        try delivery.writeDirectory(content)
        try delivery.writeFiles(content)
    }
}
