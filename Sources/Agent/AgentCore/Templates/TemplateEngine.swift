import KVClient
import KVRollouts
import Logging
import MartletFilePlanning
import MartletTemplateFunctions

/// Renders all templates, and renders each again when data that it read changes.
///
/// All templates share one cache of the store's keys, so that a prefix costs one watch however many
/// templates read it.
package actor TemplateEngine {
    /// Why a file is not rendered.
    private enum Problem: Equatable {
        /// Data is missing that may still appear.
        case missingData(String)
        /// The template fails with the current values.
        case fault(String)

        var text: String {
            switch self {
            case .missingData(let text), .fault(let text): text
            }
        }
    }

    private struct Watched {
        var definition: TemplateDefinition
        var template: LoadedTemplate
        var dependencies: Set<TemplateDependency> = []
        /// Nil until the first rendering loads it.
        var emptyServices: EmptyServiceGuard?
        /// The services and calls whose earlier instances the file has.
        var retained: [String] = []
        /// Whether the last rendering was offered earlier instances, even if it took none.
        var isGuarded: Bool = false
        let definedAt: ContinuousClock.Instant = .now
        var problem: Problem? {
            didSet { if problem != oldValue { problemCount += 1 } }
        }
        private(set) var problemCount = 0
        /// True from a rendering until the deployer has received the result.
        var isRendering = false
        /// Whether the template has been rendered once. As in consul-template, `wait` applies from
        /// then on.
        var hasRendered = false
        /// When the first change since the last rendering arrived.
        var dirtySince: ContinuousClock.Instant?
        var due: ContinuousClock.Instant?
        /// The revisions of the key changes since the last rendering.
        var revisions: Set<Int64> = []
        /// Whether a local input has changed since the last rendering.
        var hasNewFiles: Bool = false

        var localInputs: [LocalInput] {
            dependencies.compactMap(\.localInput) + [definition.sourceFile].compactMap(\.self)
        }
    }

    /// Changes within this window are batched, such as a transaction's keys or instances that start
    /// together.
    private static let batchWindow = Duration.milliseconds(20)
    private static let filePollInterval = Duration.seconds(5)
    /// A scan looks at all files, and a busy directory would otherwise cause one for each write.
    private static let minFileScanInterval: Duration = .milliseconds(250)
    /// How long a pass waits for the first read of a prefix or of the catalog.
    private static let firstReadWait: Duration = .seconds(5)
    /// How long a pass waits for the files of a new definition to settle.
    private static let firstFileWait: Duration = SettlingTimes.standard.usual * 2

    private let client: KVClient
    private let machine: ServiceDefinition.Machine
    private let stateDirectory: String
    private let log: Logger
    private var templates: [String: Watched] = [:]
    private var keys = KeyCache()
    private var catalog: TemplateCatalog?
    /// The paths of the templates that read each part of the catalog.
    private var readers: CountedIndex<InstanceCatalog.Topic, String> = CountedIndex()
    /// Why the catalog may be stale.
    private var catalogInterruption: KVClientError?
    private var isAfterOutage: Bool = false
    /// The view, while it keeps instances from before a restore.
    private var recovering: KnownInstances?
    private var guardedFiles: GuardedInstanceFiles?
    private let labels: [String: String]
    private var followers: [[UInt8]: Task<Void, Never>] = [:]
    /// Nil until it runs, because a dry run must not change any file.
    private var deployer: FileDeployer?
    private var pass = RenderingPass()
    /// Until when a pass waits for each prefix whose watch has not reported yet.
    private var firstReads: [[UInt8]: ContinuousClock.Instant] = [:]
    private let firstCatalogRead: ContinuousClock.Instant = .now + TemplateEngine.firstReadWait
    private let wakeups = Wakeups()
    /// This node's identity as a rollout subscriber.
    private let subscriber: Subscriber
    private var reporting: [[UInt8]: Reporting] = [:]
    private var isOneShot: Bool = false
    private var hosts = HostAddresses()
    private let localFiles = SettledFiles<TemplateInputFile>(.standard)
    private let fileWakeups = Wakeups()
    private var fileChangeCount: Int = 0
    /// The directories with a changed definition that has not been delivered yet.
    private var changingDefinitions: Set<DefinitionDirectory> = []
    private var hangupCount: Int = 0

    /// The rollout status reporting for one prefix that templates read.
    private struct Reporting {
        let reports: SubscriberStatusReporter
        var values = RolloutFeedback()
        /// Why the last report failed, which has been logged.
        var failure: KVClientError.Kind?
        /// Many agents never get the permission to report, but it may also come back.
        var denials: Backoff = .afterUsualRejection
        var nextAttempt: ContinuousClock.Instant = .now
    }

    package init(
        _ client: KVClient, on machine: ServiceDefinition.Machine, labels: [String: String] = [:],
        stateDirectory: String, log: Logger
    ) {
        subscriber = Subscriber(name: machine.node, labels: labels)
        self.labels = labels
        self.client = client
        self.machine = machine
        self.stateDirectory = stateDirectory
        self.log = log
    }

    /// Runs until the task is cancelled.
    ///
    /// - Parameters:
    ///   - isOneShot: ignores what a reload command does to its files, and the instances of earlier
    ///     runs unless a definition asks for them.
    ///   - isBesideAgent: whether another process owns the state directory and the node's reports.
    package func run(isOneShot: Bool = false, isBesideAgent: Bool = false) async {
        let deployer = FileDeployer(
            FileRecordStore(directory: stateDirectory, isReadOnly: isBesideAgent), log: log)
        self.deployer = deployer
        self.isOneShot = isOneShot
        guardedFiles = GuardedInstanceFiles(
            directory: stateDirectory, isReadOnly: isBesideAgent, log: log)
        hosts = HostAddresses { host in Task { await self.addressesChanged(host: host) } }
        await withTaskGroup { group in
            group.addTask { await deployer.run() }
            group.addTask { await self.renderAll() }
            group.addTask { await self.watchFiles() }
            if !isBesideAgent { group.addTask { await self.reportStatuses() } }
            group.addTask { await self.guardedFiles?.run() }
        }
        await guardedFiles?.flush()
        for task in followers.values { task.cancel() }
    }

    // MARK: - Definitions and changes

    /// Replaces the templates. The files of removed templates stay on disk.
    package func replace(_ definitions: [TemplateDefinition], _ progress: LoadProgress) {
        pass.order = definitions.map(\.destination)
        pass.isOrderComplete = progress == .complete
        wakeups.wake()
        fileWakeups.wake()
        let wanted = Dictionary(
            definitions.map { ($0.destination, $0) }, uniquingKeysWith: { first, _ in first })
        for path in Array(templates.keys) where wanted[path] == nil {
            setDependencies([], of: path)
            templates[path] = nil
            guardedFiles?.save(EmptyServiceGuard(), of: path)
            pass.definitions.updateValue(nil, forKey: path)
            pass.renderings[path] = nil
        }
        for (path, definition) in wanted where templates[path]?.definition != definition {
            pass.definitions[path] = definition
            pass.renderings[path] = nil
            setDependencies([], of: path)
            var next = Watched(
                definition: definition, template: LoadedTemplate(definition, files: localFiles))
            if templates[path]?.definition.keepsLastInstances == definition.keepsLastInstances {
                next.emptyServices = templates[path]?.emptyServices
            }
            templates[path] = next
            markDirty(path)
        }
    }

    func definitions(in directory: DefinitionDirectory, areChanging: Bool) {
        if areChanging {
            changingDefinitions.insert(directory)
        } else if changingDefinitions.remove(directory) != nil {
            fileWakeups.wake()
        }
    }

    /// Renders every template now, which replaces overwritten files and retries failed ones.
    func renderAgain() {
        let now: ContinuousClock.Instant = .now
        for path in Array(templates.keys) { templates[path]?.due = now }
        pass.retriesFailures = true
        hangupCount += 1
        wakeups.wake()
    }

    /// Updates the catalog, and schedules the templates that depend on what has changed.
    func instancesChanged(_ known: KnownInstances, changed: Set<InstanceCatalog.Topic>) {
        let next = TemplateCatalog(known, on: machine, labels: labels)
        let isFirst: Bool = catalog == nil
        let hasSettled: Bool = isAfterOutage && !known.isAfterOutage
        catalog = next
        isAfterOutage = known.isAfterOutage
        catalogInterruption = known.interruption
        recovering = known.isRecovering ? known : nil
        for path in Set(changed.flatMap { readers[$0] }) { markDirty(path) }
        guard isFirst || hasSettled else { return }
        for (path, watched) in templates where isFirst || watched.isGuarded {
            markDirty(path)
        }
    }

    private func setDependencies(_ new: Set<TemplateDependency>, of path: String) {
        let changed: Set<TemplateDependency> = new.symmetricDifference(
            templates[path]?.dependencies ?? [])
        for case .catalog(let topic) in changed {
            readers.count(path, under: topic, new.contains(.catalog(topic)) ? 1 : -1)
        }
        if changed.contains(where: { $0.localInput != nil }) { fileWakeups.wake() }
        templates[path]?.dependencies = new
    }

    private func keysChanged(_ update: RangeUpdate, of prefix: [UInt8]) {
        let isFirst = !keys.prefixes.contains(prefix)
        let changed = keys.apply(update, of: prefix)
        if firstReads.removeValue(forKey: prefix) != nil { wakeups.wake() }
        var writes: [Int64: Set<[UInt8]>] = [:]
        if case .changes(let events, _) = update {
            for event in events {
                writes[event.kv.modRevision, default: []].insert(Array(event.kv.key))
            }
        }
        func isAffected(_ dependency: TemplateDependency) -> Bool {
            let isFirstRead: Bool = isFirst && dependency.prefix?.starts(with: prefix) == true
            return isFirstRead || dependency.isAffected(changed)
        }
        for (path, watched) in templates where watched.dependencies.contains(where: isAffected) {
            for (revision, written) in writes
            where watched.dependencies.contains(where: { $0.isAffected(written) }) {
                templates[path]?.revisions.insert(revision)
            }
            markDirty(path)
        }
    }

    private func addressesChanged(host: String) {
        for (path, watched) in templates where watched.dependencies.contains(.host(host)) {
            markDirty(path)
        }
    }

    /// Watches template sources and the files that templates read. It also refreshes host
    /// addresses, which have no change notification.
    private func watchFiles() async {
        let notices = InotifyWatcher(fileWakeups)
        fileWakeups.wake()
        for await _ in fileWakeups {
            fileWakeups.wake(at: .now + Self.filePollInterval)
            for directory in Set(localInputs.map { PathName.directory(of: $0.path) }) {
                notices.add(PathName.clean(directory))
            }
            for case .host(let name) in Set(templates.values.flatMap(\.dependencies)) {
                _ = hosts.addresses(of: name)
            }
            scanFiles()
            for path in templates.keys where !isOneShot {
                await deployer?.detectOverwrite(of: path)
            }
            try? await Task.sleep(for: Self.minFileScanInterval)
        }
    }

    private var localInputs: Set<LocalInput> { Set(templates.values.flatMap(\.localInputs)) }

    private func scanFiles() {
        defer { localFiles.nextRefresh.map(fileWakeups.wake(at:)) }
        // A template may not suit its earlier definition, so it waits for one that came with it.
        if !changingDefinitions.isEmpty, let due = localFiles.nextRefresh,
            .now < due + localFiles.times.longest
        {
            return
        }
        let changed: Set<LocalInput> = localFiles.refresh(localInputs)
        fileChangeCount += changed.count
        for (path, watched) in templates where !changed.isDisjoint(with: watched.localInputs) {
            templates[path]?.hasNewFiles = true
            if watched.definition.sourceFile.map(changed.contains) == true {
                templates[path]?.template = LoadedTemplate(watched.definition, files: localFiles)
            }
            markDirty(path)
        }
    }

    private func markDirty(_ path: String) {
        guard let watched = templates[path] else { return }
        let now = ContinuousClock.now
        let since = watched.dirtySince ?? now
        let quietTime = watched.hasRendered ? watched.definition.quietTime : .zero
        let quiet = now + max(quietTime, Self.batchWindow)
        let latest = since + max(watched.definition.longestWait, quietTime, Self.batchWindow)
        templates[path]?.dirtySince = since
        templates[path]?.due = min(quiet, latest)
        wakeups.wake()
    }

    // MARK: - Rendering

    private func renderAll() async {
        for await _ in wakeups {
            for path in duePaths(at: .now) { pass.renderings[path] = render(path) }
            followKeys()
            // A rendering may be the first to find that a file is being written.
            localFiles.nextRefresh.map(fileWakeups.wake(at:))
            if let deadline = firstReadDeadline, deadline > .now {
                wakeups.wake(at: deadline)
            } else if !pass.isEmpty {
                let complete: RenderingPass = exchange(&pass, with: RenderingPass())
                await deployer?.deploy(complete)
                for path in complete.renderings.keys { templates[path]?.isRendering = false }
            }
            if let next = templates.values.compactMap(\.due).min() { wakeups.wake(at: next) }
        }
    }

    /// The templates to render now. One change can reach them at slightly different times.
    private func duePaths(at now: ContinuousClock.Instant) -> [String] {
        let end: ContinuousClock.Instant = now + Self.batchWindow
        let soon: [String: ContinuousClock.Instant] =
            templates.compactMapValues(\.due).filter { $1 <= end }
        let hasBegun: Bool = !pass.isEmpty || soon.values.contains { $0 <= now }
        return hasBegun ? soon.keys.sorted() : []
    }

    /// Until when the pass stays open. At the start, a service's templates get their data from
    /// different watches, and its command must not run before the last of them is rendered.
    private var firstReadDeadline: ContinuousClock.Instant? {
        let lacksCatalog: Bool =
            catalog == nil
            && templates.values.contains { $0.dependencies.contains(where: \.readsCatalog) }
        let firstFileReads: [ContinuousClock.Instant] = templates.values
            .filter { !$0.hasRendered && $0.localInputs.contains(where: localFiles.isChanging) }
            .map { $0.definedAt + Self.firstFileWait }
        return (firstReads.values + firstFileReads + (lacksCatalog ? [firstCatalogRead] : [])).max()
    }

    /// Returns nil if the template fails or waits.
    private func render(_ path: String) -> RenderingPass.Rendering? {
        guard let watched = templates[path] else { return nil }
        templates[path]?.isRendering = false
        templates[path]?.revisions = []
        templates[path]?.hasNewFiles = false
        templates[path]?.due = nil
        templates[path]?.dirtySince = nil
        var emptyServices: EmptyServiceGuard =
            watched.emptyServices ?? loadGuard(of: watched.definition)
        templates[path]?.emptyServices = emptyServices
        let (view, outcome) = emptyServices.render(
            watched.template, watched.definition.keepsLastInstances, catalog,
            isAfterOutage: isAfterOutage
        ) {
            TemplateView(
                watched.template.effectiveDefinition, keys, $0, hosts, on: machine,
                files: localFiles)
        }
        setDependencies(view.dependencies, of: path)
        switch outcome {
        case .waiting(let calls):
            let keys = watched.definition.keys.joined(separator: ", ")
            let problem: Problem = .missingData(
                "waiting for " + calls.joined(separator: ", ")
                    + (keys.isEmpty ? "" : "; its `keys` setting limits it to \(keys)"))
            // A prefix that the template reads for the first time is only being loaded.
            let hasLostData: Bool = watched.hasRendered && watched.problem == nil
            if hasLostData, view.dependencies.isSubset(of: watched.dependencies) {
                log.warning("keeping the file, and \(problem.text)", metadata: ["file": "\(path)"])
            }
            templates[path]?.problem = problem
        case .failed(let fault):
            let trouble = Problem.fault("\(fault)")
            if watched.problem != trouble { log.error("\(fault)") }
            templates[path]?.problem = trouble
        case .complete(let contents, let files):
            let retained: [String] = emptyServices.record(view)
            if usesGuardFile(watched.definition), emptyServices != templates[path]?.emptyServices {
                guardedFiles?.save(emptyServices, of: path)
            }
            templates[path]?.emptyServices = emptyServices
            if !retained.isEmpty, retained != watched.retained {
                log.warning("\(Self.retentionText(retained))", metadata: ["file": "\(path)"])
            }
            templates[path]?.retained = retained
            templates[path]?.isGuarded = view.catalog?.retained.isEmpty == false
            templates[path]?.hasRendered = true
            templates[path]?.problem = nil
            templates[path]?.isRendering = true
            var inputs: InputDigest = view.inputs
            inputs.add(bytes: watched.template.source ?? [])
            return RenderingPass.Rendering(
                contents: contents, inputs: inputs, files: files, redactor: view.redactor,
                revisions: watched.revisions)
        }
        return nil
    }

    private func usesGuardFile(_ definition: TemplateDefinition) -> Bool {
        let policy: EmptyServiceGuard.Policy = definition.keepsLastInstances
        return isOneShot ? policy.appliesToOneShot : policy.outlastsRestart
    }

    private func loadGuard(of definition: TemplateDefinition) -> EmptyServiceGuard {
        guard usesGuardFile(definition) else {
            // A file that is no longer kept up to date must not come back into use.
            if !isOneShot { guardedFiles?.save(EmptyServiceGuard(), of: definition.destination) }
            return EmptyServiceGuard()
        }
        return guardedFiles?.load(definition.destination) ?? EmptyServiceGuard()
    }

    private static func retentionText(_ services: [String]) -> String {
        "no instance of \(services.joined(separator: ", ")) is healthy; keeping the previous instances"
    }

    // MARK: - The store

    /// Watches the prefixes that templates read, without overlap.
    private func followKeys() {
        let asked = Set(templates.values.flatMap(\.dependencies).compactMap(\.prefix))
        let needed = keys.prefixesToWatch(for: asked)
        for prefix in needed where followers[prefix] == nil {
            firstReads[prefix] = .now + Self.firstReadWait
            followers[prefix] = Task { await self.follow(prefix) }
        }
        // Stop a watch once no template reads its prefix, or a prefix that covers it has been read.
        let known = keys.prefixes
        for (prefix, task) in followers where !needed.contains(prefix) {
            guard
                !asked.contains(prefix)
                    || needed.contains(where: { known.contains($0) && prefix.starts(with: $0) })
            else { continue }
            task.cancel()
            followers[prefix] = nil
            firstReads[prefix] = nil
            keys.forget(prefix)
            if let account = reporting.removeValue(forKey: prefix) {
                Task { await account.reports.end() }
            }
        }
    }

    private func follow(_ prefix: [UInt8]) async {
        let name = String(decoding: prefix, as: UTF8.self)
        let reports = SubscriberStatusReporter(client, of: subscriber, range: name)
        reporting[prefix] = Reporting(reports: reports)
        var retries = DenialRetries()
        while let denial = await watch(prefix, reports: reports) {
            let start: ContinuousClock.Instant = .now
            let hangups: Int = hangupCount
            var need: DenialRetries.Need
            repeat {
                guard (try? await Task.sleep(for: retries.nextPause())) != nil else { return }
                need = self.need(for: prefix)
                retries.report(denial, of: name, need, to: log)
            } while hangupCount == hangups && !retries.beginRetry(need, after: .now - start)
        }
    }

    private func need(for prefix: [UInt8]) -> DenialRetries.Need {
        let unrendered: [Watched] = templates.values.filter { watched in
            let lacksFile: Bool = watched.problem != nil || !watched.hasRendered
            return lacksFile && watched.dependencies.contains { $0.prefix == prefix }
        }
        guard !unrendered.isEmpty else { return .dispensable }
        let isLoading: Bool = firstReadDeadline.map { $0 > .now } ?? false
        return isLoading || unrendered.allSatisfy { $0.due != nil } ? .unknown : .needed
    }

    /// Runs until the task is cancelled, or returns the denial of the first read.
    private func watch(_ prefix: [UInt8], reports: SubscriberStatusReporter) async
        -> KVClientError?
    {
        let name = String(decoding: prefix, as: UTF8.self)
        let updates: RetriedRange<SubscriberRange> =
            client.follow(.prefix(prefix), as: subscriber, reports: reports) { [log] in
                log.info("cannot read rollouts, so templates use the stable values: \($0)")
            }.retryingRejections()
        // A late update would bring a forgotten prefix back, without a watch.
        for await update in updates where !Task.isCancelled {
            switch update {
            case .state(_, let revision), .changes(_, let revision):
                reporting[prefix]?.values.recordUpdate(revision)
                reporting[prefix]?.nextAttempt = .now
            case .interrupted(let error) where !error.isRetryable:
                if error.kind == .refused(.permissionDenied), !keys.prefixes.contains(prefix) {
                    if !keys.isDenied(.prefix(prefix)) { keysChanged(update, of: prefix) }
                    return error
                }
                log.error("cannot watch \(name): \(error)")
            case .interrupted, .resumed: break
            }
            keysChanged(update, of: prefix)
        }
        return nil
    }

    /// Reports to the cluster whether templates applied or rejected the values that they received.
    private func reportStatuses() async {
        while !Task.isCancelled {
            for prefix in Array(reporting.keys) { await reportStatus(of: prefix) }
            try? await Task.sleep(for: .seconds(1))
        }
    }

    private func reportStatus(of prefix: [UInt8]) async {
        guard let account = reporting[prefix], account.values.revision > 0,
            account.nextAttempt <= .now,
            let files = await fileStates(readingFrom: prefix),
            // An update may have arrived while the deployer was queried.
            reporting[prefix]?.values.updateCount == account.values.updateCount
        else { return }
        account.reports.describeProgram { [dependencies = templates.values.map(\.dependencies)] in
            $0.isReady = files.values.allSatisfy { $0 == .upToDate }
            $0.comparison = RolloutFeedback.comparison(for: dependencies)
        }
        do throws(KVClientError) {
            switch account.values.report(files) {
            case .applied(let revision): try await account.reports.reportApplied(revision: revision)
            case .failed(let reason, let revision):
                try await account.reports.reportFailure(reason, at: revision)
            case nil: await account.reports.refresh()
            }
            reporting[prefix]?.values.settle(files, account.values.updateCount)
            if let current = reporting[prefix], current.failure != nil {
                reporting[prefix] = Reporting(reports: current.reports, values: current.values)
            }
        } catch {
            if error.kind != account.failure {
                log.info("cannot report the templates' rollout status: \(error)")
            }
            reporting[prefix]?.failure = error.kind
            if error.kind == .refused(.permissionDenied),
                let pause = reporting[prefix]?.denials.next()
            {
                reporting[prefix]?.nextAttempt = .now + pause
            }
        }
    }

    /// The states of the files whose templates read from a prefix; nil while any of them is being
    /// updated.
    private func fileStates(
        readingFrom prefix: [UInt8]
    ) async -> [String: RolloutFeedback.FileState]? {
        var states: [String: RolloutFeedback.FileState] = [:]
        for (path, watched) in templates
        where watched.dependencies.contains(where: { $0.prefix?.starts(with: prefix) == true }) {
            guard watched.due == nil, !watched.isRendering else { return nil }
            switch watched.problem {
            case .fault(let text):
                states[path] = .failed(.init(text: text, attempt: watched.problemCount))
            case .missingData: states[path] = .missingData
            case nil:
                guard let file = await deployer?.status(of: path) else { return nil }
                switch file.condition {
                case .waiting, .due, .installed: return nil
                case .failed(let reason):
                    states[path] = .failed(.init(text: reason, attempt: file.version))
                case .upToDate: states[path] = .upToDate
                }
            }
        }
        return states
    }

    // MARK: - Status

    /// The status of a rendered file.
    package struct Status: Sendable {
        package let path: String
        /// Whether the file is up to date and has been reloaded.
        package let isUpToDate: Bool
        /// The status in words, or the reason for a failure.
        package let text: String
    }

    private func awaitsFiles(_ watched: Watched) -> Bool {
        watched.hasNewFiles || watched.localInputs.contains(where: localFiles.isChanging)
    }

    /// Whether all files are up to date, and will stay so: a template may read the file of another.
    func isAtRest() async -> Bool {
        let changesBefore: Int = fileChangeCount
        let wasDeployed: Bool = !templates.values.contains(where: \.isRendering)
        guard wasDeployed, await status.allSatisfy(\.isUpToDate) else { return false }
        scanFiles()
        return fileChangeCount == changesBefore && !templates.values.contains(where: awaitsFiles)
    }

    /// Why an installed file may differ from the store; nil if it does not.
    private func caveat(about watched: Watched, unconfirmed: [TemplateDependency]) -> String? {
        // A single run has done its job with those instances, and has logged a warning.
        guard watched.retained.isEmpty || isOneShot else {
            return Self.retentionText(watched.retained)
        }
        guard !awaitsFiles(watched) else {
            return "waiting for the template, or a file that it reads, to stop changing"
        }
        guard watched.dependencies.isDisjoint(with: unconfirmed) else {
            return "may be stale: the store was restored, and instances are registering again"
        }
        return watched.dependencies
            .compactMap { $0.readsCatalog ? catalogInterruption : keys.interruption(of: $0) }
            .map { "may be stale: \($0)" }.min()
    }

    /// The status of all files, ordered by path.
    package var status: [Status] {
        get async {
            var status: [Status] = []
            let unconfirmed: [TemplateDependency] =
                recovering?.retainedTopics.map { .catalog($0) } ?? []
            for (path, watched) in templates.sorted(by: { $0.key < $1.key }) {
                if let trouble = watched.problem {
                    status.append(Status(path: path, isUpToDate: false, text: trouble.text))
                    continue
                }
                let isDeployed: Bool = watched.hasRendered && pass.definitions[path] == nil
                let file: FileDeployer.Status? = isDeployed ? await deployer?.status(of: path) : nil
                let condition: PlannedFile.Condition = file?.condition ?? .waiting
                var caveat: String? = caveat(about: watched, unconfirmed: unconfirmed)
                let isOverwritten =
                    isOneShot ? false : await deployer?.detectOverwrite(of: path) == true
                if isOverwritten { caveat = FileDeployer.overwrittenText }
                let text: String
                switch condition {
                case .waiting: text = "not rendered yet"
                case .due: text = "installing a new file"
                case .upToDate: text = caveat ?? "up to date"
                case .installed: text = "installed; waiting for the reload command"
                case .failed(let reason) where isOverwritten:
                    text = "\(reason); \(FileDeployer.overwrittenText)"
                case .failed(let reason): text = reason + (file?.advice ?? "")
                }
                let isUpToDate: Bool = condition == .upToDate && caveat == nil
                status.append(Status(path: path, isUpToDate: isUpToDate, text: text))
            }
            return status
        }
    }
}
