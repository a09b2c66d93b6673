import KVClient
import KVRollouts
import Logging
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
        /// The services whose earlier instances the file has.
        var retained: [String] = []
        var problem: Problem? {
            didSet { if problem != oldValue { problemCount += 1 } }
        }
        private(set) var problemCount = 0
        /// True from the start of a rendering until the deployer has received the result.
        var isRendering = false
        /// Whether the template has been rendered once. As in consul-template, `wait` applies from
        /// then on.
        var hasRendered = false
        /// When the first change since the last rendering arrived.
        var dirtySince: ContinuousClock.Instant?
        var due: ContinuousClock.Instant?
    }

    /// Changes within this window are batched, such as a transaction's keys or instances that start
    /// together.
    private static let batchWindow = Duration.milliseconds(20)
    private static let filePollInterval = Duration.seconds(5)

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
    private var journal: CheckJournal?
    private var deployers: [TemplateDefinition.Action?: (FileDeployer, Task<Void, Never>)] = [:]
    private let wakeups = Wakeups()
    /// This node's identity as a rollout subscriber.
    private let subscriber: Subscriber
    private var reporting: [[UInt8]: Reporting] = [:]
    private var isOneShot: Bool = false
    private var hosts = HostAddresses()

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
    ///   - isOneShot: ignores the instances of earlier runs and what a reload command does to its
    ///     files. With either, a file would never be up to date.
    ///   - isBesideAgent: whether another process owns the state directory and the node's reports.
    package func run(isOneShot: Bool = false, isBesideAgent: Bool = false) async {
        if !isBesideAgent { journal = CheckJournal(directory: stateDirectory) }
        for watched in templates.values { recoverUnchecked(watched.definition) }
        self.isOneShot = isOneShot
        if !isOneShot { guardedFiles = GuardedInstanceFiles(directory: stateDirectory, log: log) }
        hosts = HostAddresses { host in Task { await self.addressesChanged(host: host) } }
        await withTaskGroup { group in
            group.addTask { await self.renderAll() }
            group.addTask { await self.watchFiles() }
            if !isBesideAgent { group.addTask { await self.reportStatuses() } }
            group.addTask { await self.guardedFiles?.run() }
        }
        await guardedFiles?.flush()
        for task in followers.values { task.cancel() }
        for (_, task) in deployers.values { task.cancel() }
        // A deployer takes back the files whose check it has interrupted.
        for (_, task) in deployers.values { await task.value }
    }

    // MARK: - Definitions and changes

    /// Replaces the templates. The files of removed templates stay on disk.
    package func replace(_ definitions: [TemplateDefinition]) async {
        let wanted = Dictionary(
            definitions.map { ($0.destination, $0) }, uniquingKeysWith: { first, _ in first })
        for (path, watched) in templates where wanted[path] == nil {
            setDependencies([], of: path)
            templates[path] = nil
            guardedFiles?.save(EmptyServiceGuard(), of: path)
            await deployers[watched.definition.reload]?.0.forget(path)
        }
        for (path, definition) in wanted where templates[path]?.definition != definition {
            if templates[path] == nil { recoverUnchecked(definition) }
            if let earlier = templates[path]?.definition, earlier.reload != definition.reload {
                await deployers[earlier.reload]?.0.forget(path)
            }
            setDependencies([], of: path)
            var next = Watched(definition: definition, template: LoadedTemplate(definition))
            if templates[path]?.definition.keepsLastInstances == definition.keepsLastInstances {
                next.emptyServices = templates[path]?.emptyServices
            }
            templates[path] = next
            markDirty(path)
        }
    }

    private func recoverUnchecked(_ definition: TemplateDefinition) {
        do throws(DefinitionError) {
            guard try journal?.recover(definition) == true else { return }
            log.warning(
                "restored the previous file, because the last run ended during a check",
                metadata: ["file": "\(definition.destination)"])
        } catch {
            log.error("cannot restore the previous file: \(error)")
        }
    }

    /// Renders every template now, which replaces the files that another program has changed.
    func renderAgain() {
        let now: ContinuousClock.Instant = .now
        for path in Array(templates.keys) { templates[path]?.due = now }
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
        for (path, watched) in templates where isFirst || !watched.retained.isEmpty {
            markDirty(path)
        }
    }

    private func setDependencies(_ new: Set<TemplateDependency>, of path: String) {
        for case .catalog(let topic) in new.symmetricDifference(templates[path]?.dependencies ?? [])
        {
            readers.count(path, under: topic, new.contains(.catalog(topic)) ? 1 : -1)
        }
        templates[path]?.dependencies = new
    }

    private func keysChanged(_ update: RangeUpdate, of prefix: [UInt8]) {
        let isFirst = !keys.prefixes.contains(prefix)
        let changed = keys.apply(update, of: prefix)
        for (path, watched) in templates
        where isFirst
            && watched.dependencies.contains(where: { $0.prefix?.starts(with: prefix) == true })
            || watched.dependencies.contains(where: { $0.isAffected(changed) })
        {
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
        let wakeups = Wakeups()
        let notices = InotifyWatcher(wakeups)
        wakeups.wake()
        for await _ in wakeups {
            wakeups.wake(at: .now + Self.filePollInterval)
            for directory in Set(templates.values.flatMap(\.template.directories)) {
                notices.add(directory)
            }
            for case .host(let name) in Set(templates.values.flatMap(\.dependencies)) {
                _ = hosts.addresses(of: name)
            }
            for path in Array(templates.keys) where templates[path]?.template.hasChanged() == true {
                markDirty(path)
            }
            for (path, watched) in templates where !isOneShot {
                await deployers[watched.definition.reload]?.0.detectOverwrite(of: path)
            }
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
            for paths in dueBatches(at: .now) { await renderAndDeploy(paths) }
            followKeys()
            if let next = templates.values.compactMap(\.due).min() { wakeups.wake(at: next) }
        }
    }

    /// The templates to render now. One change can reach those with a common reload command at
    /// slightly different times.
    private func dueBatches(at now: ContinuousClock.Instant) -> [[String]] {
        func isDue(_ watched: Watched, by time: ContinuousClock.Instant) -> Bool {
            watched.due.map { $0 <= time } ?? false
        }
        let soon = templates.filter { isDue($1, by: now + Self.batchWindow) }.sorted {
            $0.key < $1.key
        }
        return Dictionary(grouping: soon, by: \.value.definition.reload)
            .flatMap { command, batch in command == nil ? batch.map { [$0] } : [batch] }
            .filter { batch in batch.contains { isDue($0.value, by: now) } }
            .map { $0.map(\.key) }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }

    private func renderAndDeploy(_ paths: [String]) async {
        for path in paths { templates[path]?.isRendering = true }
        let renderings: [FileDeployer.Rendering] = paths.flatMap { render($0) }
        for batch in Dictionary(grouping: renderings, by: \.definition.reload).values {
            await deployer(for: batch[0].definition).deploy(batch)
        }
        for path in paths { templates[path]?.isRendering = false }
    }

    /// Returns the template's file, and those that it writes itself; none if it fails or waits.
    private func render(_ path: String) -> [FileDeployer.Rendering] {
        guard let watched = templates[path] else { return [] }
        templates[path]?.due = nil
        templates[path]?.dirtySince = nil
        var emptyServices: EmptyServiceGuard =
            watched.emptyServices ?? loadGuard(of: watched.definition)
        templates[path]?.emptyServices = emptyServices
        let catalog: TemplateCatalog? = catalog.map {
            emptyServices.apply(
                watched.definition.keepsLastInstances, to: $0, isAfterOutage: isAfterOutage)
        }
        let view = TemplateView(
            watched.template.effectiveDefinition, keys, catalog, hosts, on: machine)
        let outcome = watched.template.render(view)
        setDependencies(view.dependencies, of: path)
        templates[path]?.template.track(view.dependencies)
        switch outcome {
        case .waiting(let calls):
            let keys = watched.definition.keys.joined(separator: ", ")
            templates[path]?.problem = .missingData(
                "waiting for " + calls.joined(separator: ", ")
                    + (keys.isEmpty ? "" : "; its `keys` setting limits it to \(keys)"))
        case .failed(let fault):
            let trouble = Problem.fault("\(fault)")
            if watched.problem != trouble { log.error("\(fault)") }
            templates[path]?.problem = trouble
        case .complete(let contents, let files):
            var retained: [String] = []
            if let catalog {
                retained = emptyServices.record(view.dependencies, of: catalog)
                if watched.definition.keepsLastInstances == .always,
                    emptyServices.serving != templates[path]?.emptyServices?.serving
                {
                    guardedFiles?.save(emptyServices, of: path)
                }
                templates[path]?.emptyServices = emptyServices
            }
            if !retained.isEmpty, retained != watched.retained {
                log.warning("\(Self.retentionText(retained))", metadata: ["file": "\(path)"])
            }
            templates[path]?.retained = retained
            templates[path]?.hasRendered = true
            templates[path]?.problem = nil
            return [
                .init(contents: contents, definition: watched.definition, redactor: view.redactor)
            ]
                + files.map { .init(contents: $0.contents, definition: TemplateDefinition($0)) }
        }
        return []
    }

    private func loadGuard(of definition: TemplateDefinition) -> EmptyServiceGuard {
        // A file that is no longer kept up to date must not come back into use.
        guard definition.keepsLastInstances == .always else {
            guardedFiles?.save(EmptyServiceGuard(), of: definition.destination)
            return EmptyServiceGuard()
        }
        return guardedFiles?.load(definition.destination) ?? EmptyServiceGuard()
    }

    private static func retentionText(_ services: [String]) -> String {
        "no instance of \(services.joined(separator: ", ")) is healthy; keeping the previous instances"
    }

    private func deployer(for definition: TemplateDefinition) -> FileDeployer {
        if let (publisher, _) = deployers[definition.reload] { return publisher }
        let name = definition.reload.map { StableHash.of($0.words.joined(separator: "\0")) } ?? 0
        let publisher = FileDeployer(
            definition.reload, marker: "\(stateDirectory)/reload-\(String(name, radix: 16))",
            journal: journal, log: log)
        deployers[definition.reload] = (publisher, Task { await publisher.run() })
        return publisher
    }

    // MARK: - The store

    /// Watches the prefixes that templates read, without overlap.
    private func followKeys() {
        let asked = Set(templates.values.flatMap(\.dependencies).compactMap(\.prefix))
        let needed = keys.prefixesToWatch(for: asked)
        for prefix in needed where followers[prefix] == nil {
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
        let updates: RetriedRange<SubscriberRange> =
            client.follow(.prefix(prefix), as: subscriber, reports: reports) { [log] in
                log.info("cannot read rollouts, so templates use the stable values: \($0)")
            }.retryingRejections { [log] in log.error("cannot watch \(name): \($0)") }
        // A late update would bring a forgotten prefix back, without a watch.
        for await update in updates where !Task.isCancelled {
            switch update {
            case .state(_, let revision), .changes(_, let revision):
                reporting[prefix]?.values.recordUpdate(revision)
                reporting[prefix]?.nextAttempt = .now
            case .interrupted, .resumed: break
            }
            keysChanged(update, of: prefix)
        }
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
            // An update may have arrived while the deployers were queried.
            reporting[prefix]?.values.updateCount == account.values.updateCount
        else { return }
        do throws(KVClientError) {
            switch account.values.report(files) {
            case .applied(let revision): try await account.reports.reportApplied(revision: revision)
            case .failed(let reason, let revision):
                try await account.reports.reportFailure(reason, at: revision)
            case nil: break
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
                guard let publisher = deployers[watched.definition.reload]?.0 else { return nil }
                switch await publisher.condition(of: path) {
                case (.waiting, _), (.due, _), (.installed, _): return nil
                case (.failed(let reason), let version):
                    states[path] = .failed(.init(text: reason, attempt: version))
                case (.upToDate, _): states[path] = .upToDate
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

    /// Why an installed file may differ from the store; nil if it does not.
    private func doubt(about watched: Watched, unconfirmed: [TemplateDependency]) -> String? {
        guard watched.retained.isEmpty else { return Self.retentionText(watched.retained) }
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
                let deployer: FileDeployer? = deployers[watched.definition.reload]?.0
                let condition = await deployer?.condition(of: path).0 ?? .waiting
                var doubt: String? = doubt(about: watched, unconfirmed: unconfirmed)
                let isOverwritten =
                    isOneShot ? false : await deployer?.detectOverwrite(of: path) == true
                if isOverwritten { doubt = FileDeployer.overwrittenText }
                let text: String
                switch condition {
                case .waiting: text = "not rendered yet"
                case .due: text = "installing a new file"
                case .upToDate: text = doubt ?? "up to date"
                case .installed: text = "installed; waiting for the reload command"
                case .failed(let reason):
                    text = isOverwritten ? "\(reason); \(FileDeployer.overwrittenText)" : reason
                }
                let isUpToDate: Bool = condition == .upToDate && doubt == nil
                status.append(Status(path: path, isUpToDate: isUpToDate, text: text))
            }
            return status
        }
    }
}
