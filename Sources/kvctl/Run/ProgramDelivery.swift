import FoundationEssentials
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletFileAccess
import MartletRollingCore
import MartletSettings

/// Renders, validates and writes the values of `kvctl run`.
struct ProgramDelivery {
    /// A state, and what the program sees of it.
    struct Values: ProgramValues {
        let state: ConfigurationState
        let content: Delivery.Content
        let ignoredKeys: Set<Data>

        var stagedRevisions: Set<Int64> { Set(state.staged.values.joined()) }

        static func == (left: Values, right: Values) -> Bool { left.content == right.content }

        func changedPrefixes(since other: Values) -> [Application.Prefix] {
            zip(state.prefixes, other.state.prefixes).filter(!=).map { Data($0.0.prefix) }
        }
    }

    /// As in the agent's templates.
    private static let checkTimeout: Duration = .seconds(30)

    private let options: RunCommand
    private var delivery: Delivery
    /// What the program has got last, or what an earlier run has left.
    private var published: Delivery.Content?

    init(_ options: RunCommand) {
        self.options = options
        delivery = Delivery(options)
    }

    mutating func version(of state: ConfigurationState) throws(CommandFailure) -> ProgramVersion<
        Values
    > {
        let content: Delivery.Content = try delivery.render(state.prefixes)
        return ProgramVersion(
            values: Values(
                state: state, content: content, ignoredKeys: delivery.ignoredKeys),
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
        guard let command = options.check else { return }
        if command.contains(PathPlaceholder.staged) {
            let copy: StagedCopy = try delivery.stage(values.content)
            defer { copy.remove() }
            return try await check(
                PathPlaceholder.replace(PathPlaceholder.staged, with: copy.path, inShell: command),
                values)
        }
        if published == nil { published = delivery.existing(or: values.content) }
        do throws(CommandFailure) {
            try await write(values.content)
            try await check(command, values)
        } catch {
            await restore()
            throw error
        }
        await restore()
    }

    private func check(_ command: String, _ values: Values) async throws(CommandFailure) {
        let check = ShellCheck(
            flag: "--check", command: "exec >&2; " + command, timeout: Self.checkTimeout)
        if let problem = try await check.run(environment: variables(values)) {
            throw CommandFailure(problem)
        }
    }

    /// Writes the files. After a failure, they have their previous content.
    mutating func publish(_ values: Values) async throws(CommandFailure) {
        do throws(CommandFailure) {
            try await write(values.content)
            published = values.content
        } catch {
            await restore()
            throw error
        }
    }

    private mutating func restore() async {
        do throws(CommandFailure) {
            if let published { try await write(published) }
        } catch {
            Output.printError("cannot restore the previous files: \(error.text)")
        }
    }

    private mutating func write(_ content: Delivery.Content) async throws(CommandFailure) {
        try delivery.writeDirectory(content)
        try delivery.writeFiles(content)
        try await delivery.removeReplacedFiles()
    }
}

extension Delivery {
    init(_ options: RunCommand) {
        self.init(
            options.delivery,
            optionalPrefixes: options.optional.map { DirectoryPrefix($0.rawBytes).bytes },
            setsEnvironment: options.setsVariables)
    }
}
