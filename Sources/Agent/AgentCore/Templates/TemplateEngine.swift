import KVClient
import KVRollouts
import Logging
import MartletTextDecoding

/// Renders all templates, and renders each again when data that it read changes.
///
/// It connects the sources of data (`KeyWatches`, the catalog and the `FileScanner`) with the
/// `RenderSchedule`, and hands each pass to the `FileDeployer`.
package actor TemplateEngine {
    /// Host addresses and overwritten files have no change notification.
    private static let pollInterval: Duration = .seconds(5)
    private static let reportInterval: Duration = .seconds(1)

    /// The loader of the templates' definitions runs it.
    nonisolated let scanner: FileScanner = FileScanner()
    private let settings: AgentSettings
    private let log: Logger
    private let wakeups: Wakeups = Wakeups()
    private let keys: KeyWatches
    private let guardedFiles: GuardedInstanceFiles
    /// Nil until the engine runs, because a dry run must not change any file.
    private var deployer: FileDeployer?
    private var templates: [String: WatchedTemplate] = [:]
    /// The last text of each template whose file was loaded, by its `textIdentity`.
    private var validTexts: SavedValues
    /// The texts whose files have yet to pass their checks and commands, by destination.
    private var unprovenTexts: [String: [UInt8]] = [:]
    private var schedule: RenderSchedule = RenderSchedule()
    private var pass: RenderingPass = RenderingPass()
    /// Whether the watches may differ from what the templates read.
    private var hasNewDependencies: Bool = false
    /// Nil until the instances have been read.
    private var catalog: TemplateCatalog?
    private var catalogState: CatalogState = CatalogState()
    /// The paths of the templates that read each part of the catalog.
    private var readers: CountedIndex<InstanceCatalog.Topic, String> = CountedIndex()
    private var hosts: HostAddresses = HostAddresses()

    private struct CatalogState {
        /// Why the catalog may be stale.
        var interruption: KVClientError?
        var isAfterOutage: Bool = false
        /// The view, while it keeps instances from before a restore.
        var recovering: KnownInstances?
    }

    init(_ client: KVClient, _ settings: AgentSettings, _ publisher: StatusPublisher, log: Logger) {
        func saved(_ name: String) -> SavedValues {
            SavedValues(
                path: "\(settings.stateDirectory)/\(name)", isReadOnly: settings.isBesideAgent,
                log: log)
        }
        self.settings = settings
        self.log = log
        keys = KeyWatches(
            client, RolloutReports(client, publisher, settings, log: log),
            origins: saved("key-origins"), log: log)
        validTexts = saved("valid-templates")
        guardedFiles = GuardedInstanceFiles(
            directory: settings.stateDirectory, isReadOnly: settings.isBesideAgent, log: log)
        schedule.beginRead(.catalog, at: .now)
    }

    /// Runs until the task is cancelled.
    func run() async {
        let deployer = FileDeployer(
            FileRecordStore(directory: settings.stateDirectory, isReadOnly: settings.isBesideAgent),
            log: log)
        self.deployer = deployer
        hosts = HostAddresses { host in Task { await self.addressesChanged(host: host) } }
        scanner.observe { await self.filesChanged($0) }
        scanner.watch(localInputs)
        await withTaskGroup { group in
            group.addTask { await deployer.run() }
            group.addTask { await self.renderAll() }
            group.addTask { await self.poll() }
            if !settings.isBesideAgent { group.addTask { await self.reportStatuses() } }
            group.addTask { [guardedFiles] in await guardedFiles.run() }
        }
        await recordValidTexts()
        await guardedFiles.flush()
        keys.stop()
    }

    // MARK: - Definitions and changes

    /// Replaces the templates. The files of removed templates stay on disk.
    func replace(_ definitions: [TemplateDefinition], _ progress: LoadProgress) {
        pass.order = definitions.map(\.destination)
        pass.isOrderComplete = progress == .complete
        let wanted = Dictionary(
            definitions.map { ($0.destination, $0) }, uniquingKeysWith: { first, _ in first })
        for path in Array(templates.keys) where wanted[path] == nil {
            store(nil, at: path)
            schedule.remove(path)
            unprovenTexts[path] = nil
            guardedFiles.save(EmptyServiceGuard(), of: path)
            pass.definitions.updateValue(nil, forKey: path)
            pass.renderings[path] = nil
        }
        for (path, definition) in wanted where templates[path]?.definition != definition {
            if templates[path]?.definition.textIdentity != definition.textIdentity {
                unprovenTexts[path] = nil
            }
            pass.definitions[path] = definition
            pass.renderings[path] = nil
            store(
                WatchedTemplate(
                    definition, files: scanner.files, emptyServices: emptyServices(for: definition)),
                at: path)
            schedule.define(
                path, quietTime: definition.quietTime, longestWait: definition.longestWait, at: .now
            )
        }
        if progress == .complete {
            let identities: Set<ExactText> = Set(definitions.map(\.textIdentity))
            validTexts.values = validTexts.values.filter { identities.contains($0.key) }
        }
        scanner.watch(localInputs)
        wakeups.wake()
    }

    private func emptyServices(for definition: TemplateDefinition) -> EmptyServiceGuard {
        let path: String = definition.destination
        if let old = templates[path],
            old.definition.keepsLastInstances == definition.keepsLastInstances
        {
            return old.emptyServices
        }
        guard definition.keepsLastInstances != .eachCall else { return guardedFiles.load(path) }
        // A file that is no longer kept up to date must not come back into use.
        guardedFiles.save(EmptyServiceGuard(), of: path)
        return EmptyServiceGuard()
    }

    /// Renders every template now, which replaces overwritten files and retries failed ones.
    func renderAgain() {
        schedule.renderAll(at: .now)
        pass.retriesFailures = true
        keys.retryCount += 1
        wakeups.wake()
    }

    /// Updates the catalog, and schedules the templates that depend on what has changed.
    func instancesChanged(_ known: KnownInstances, changed: Set<InstanceCatalog.Topic>) {
        let isFirst: Bool = catalog == nil
        let hasSettled: Bool = catalogState.isAfterOutage && !known.isAfterOutage
        catalog = TemplateCatalog(known, on: settings.machine, labels: settings.labels)
        catalogState = CatalogState(
            interruption: known.interruption, isAfterOutage: known.isAfterOutage,
            recovering: known.isRecovering ? known : nil)
        schedule.endRead(.catalog)
        for path in Set(changed.flatMap { readers[$0] }) { markDirty(path) }
        guard isFirst || hasSettled else { return }
        for (path, watched) in templates where isFirst || watched.isGuarded { markDirty(path) }
    }

    private func keysChanged(
        _ changed: Set<[UInt8]>, by update: RangeUpdate, of prefix: [UInt8], isFirst: Bool
    ) {
        if isFirst {
            schedule.endRead(.prefix(prefix))
            wakeups.wake()
        }
        // A denial, or its end, changes which prefixes cover others.
        if isFirst || changed.isEmpty { hasNewDependencies = true }
        var writes: [Int64: Set<[UInt8]>] = [:]
        if case .changes(let events, _) = update {
            for event in events {
                writes[event.kv.modRevision, default: []].insert(Array(event.kv.key))
            }
        }
        for (path, watched) in templates {
            guard watched.reads(anyOf: changed) || isFirst && watched.reads(under: prefix) else {
                continue
            }
            templates[path]?.revisions.formUnion(writes.filter { watched.reads(anyOf: $1) }.keys)
            markDirty(path)
        }
    }

    private func addressesChanged(host: String) {
        for (path, watched) in templates where watched.hosts.contains(host) { markDirty(path) }
    }

    private func filesChanged(_ changed: Set<LocalInput>) async {
        for (path, watched) in templates where !changed.isDisjoint(with: watched.localInputs) {
            templates[path]?.hasNewFiles = true
            if watched.definition.sourceFile.map(changed.contains) == true {
                templates[path]?.template = LoadedTemplate(watched.definition, files: scanner.files)
            }
            markDirty(path)
        }
    }

    private func poll() async {
        while (try? await Task.sleep(for: Self.pollInterval)) != nil {
            await recordValidTexts()
            for name in Set(templates.values.flatMap(\.hosts)) { _ = hosts.addresses(of: name) }
            for path in templates.keys where !settings.isOneShot {
                await deployer?.detectOverwrite(of: path)
            }
        }
    }

    private var localInputs: Set<LocalInput> { Set(templates.values.flatMap(\.localInputs)) }

    private func markDirty(_ path: String) {
        schedule.dataChanged(of: path, at: .now)
        wakeups.wake()
    }

    // MARK: - Rendering

    private func renderAll() async {
        for await _ in wakeups {
            await recordValidTexts()
            let paths: [String] = schedule.takeDue(at: .now, isPassOpen: !pass.isEmpty)
            for path in paths { pass.renderings[path] = render(path) }
            if exchange(&hasNewDependencies, with: false) { followKeys() }
            if !paths.isEmpty { scanner.watch(localInputs) }
            if let end = passEnd {
                wakeups.wake(at: end)
            } else if !pass.isEmpty {
                keys.saveOrigins()
                let complete: RenderingPass = exchange(&pass, with: RenderingPass())
                await deployer?.deploy(complete)
                for path in complete.renderings.keys { templates[path]?.isRendering = false }
            }
            schedule.nextDue.map(wakeups.wake(at:))
        }
    }

    /// Nil unless the pass waits for data that is being read for the first time.
    private var passEnd: ContinuousClock.Instant? {
        schedule.passEnd(after: .now) { read in
            switch read {
            case .prefix: true
            case .catalog: templates.values.contains(where: \.readsCatalog)
            case .files(let path):
                templates[path]?.localInputs.contains(where: scanner.files.isChanging) == true
            }
        }
    }

    /// Returns nil if the template fails or waits.
    private func render(_ path: String) -> RenderingPass.Rendering? {
        guard var watched = templates[path] else { return nil }
        let identity: ExactText = watched.definition.textIdentity
        let emptyServices: EmptyServiceGuard = watched.emptyServices
        let inputs = WatchedTemplate.Inputs(
            catalog: catalog, isAfterOutage: catalogState.isAfterOutage,
            validText: settings.isOneShot ? nil : validTexts.values[identity]
        ) { [keys, hosts, settings, scanner] in
            TemplateView($0, keys.cache, $1, hosts, on: settings.machine, files: scanner.files)
        }
        let rendering: RenderingPass.Rendering? = watched.render(inputs, log: log)
        store(watched, at: path)
        guard let rendering else { return nil }
        // Data that is only being loaded must not become subject to `wait`.
        if case .missingData = watched.problem {} else { schedule.rendered(path) }
        let isNew: Bool =
            watched.problem == nil && watched.template.source != validTexts.values[identity]
        unprovenTexts[path] = isNew ? watched.template.source : nil
        if watched.definition.keepsLastInstances == .eachCall,
            watched.emptyServices != emptyServices
        {
            guardedFiles.save(watched.emptyServices, of: path)
        }
        return rendering
    }

    private func recordValidTexts() async {
        for (path, text) in unprovenTexts where templates[path]?.isRendering == false {
            guard pass.renderings[path] == nil,
                await deployer?.status(of: path).condition == .upToDate,
                unprovenTexts[path] == text, let definition = templates[path]?.definition
            else { continue }
            validTexts.values[definition.textIdentity] = text
            unprovenTexts[path] = nil
        }
        validTexts.save()
    }

    private func store(_ new: WatchedTemplate?, at path: String) {
        let old: Set<TemplateDependency> = templates[path]?.dependencies ?? []
        templates[path] = new
        let current: Set<TemplateDependency> = new?.dependencies ?? []
        guard current != old else { return }
        for case .catalog(let topic) in current.symmetricDifference(old) {
            readers.count(path, under: topic, current.contains(.catalog(topic)) ? 1 : -1)
        }
        hasNewDependencies = true
        keys.reports.invalidate()
    }

    // MARK: - The store

    private func followKeys() {
        let asked: Set<[UInt8]> = templates.values.reduce(into: []) { $0.formUnion($1.prefixes) }
        let ended: [[UInt8]] = keys.update(asked: asked) { prefix in
            schedule.beginRead(.prefix(prefix), at: .now)
            return Task {
                await keys.follow(prefix) {
                    need(for: prefix)
                } changed: {
                    keysChanged($1, by: $0, of: prefix, isFirst: $2)
                }
            }
        }
        for prefix in ended { schedule.endRead(.prefix(prefix)) }
    }

    private func need(for prefix: [UInt8]) -> DenialRetries.Need {
        let unrendered: [String] = templates.compactMap { path, watched in
            let lacksFile: Bool = watched.problem != nil || !schedule.hasRendered(path)
            return lacksFile && watched.prefixes.contains(prefix) ? path : nil
        }
        guard !unrendered.isEmpty else { return .dispensable }
        return passEnd != nil || unrendered.allSatisfy(schedule.isDue) ? .unknown : .needed
    }

    private func reportStatuses() async {
        repeat {
            await keys.reports.publish {
                var all: [String: RolloutReports.Reader] = [:]
                for (path, watched) in templates where !watched.prefixes.isEmpty {
                    let isUpdating: Bool = schedule.isDue(path) || watched.isRendering
                    let file: FileDeployer.Status? = await deployer?.status(of: path)
                    all[path] = RolloutReports.Reader(
                        dependencies: watched.dependencies, prefixes: watched.prefixes,
                        state: isUpdating ? nil : RolloutFeedback.FileState(of: watched, file: file)
                    )
                }
                return all
            }
        } while (try? await Task.sleep(for: Self.reportInterval)) != nil
    }

    // MARK: - Status

    private func awaitsFiles(_ watched: WatchedTemplate) -> Bool {
        watched.hasNewFiles || watched.localInputs.contains(where: scanner.files.isChanging)
    }

    /// Whether all files are up to date, and will stay so: a template may read the file of another.
    func isAtRest() async -> Bool {
        func isDone() async -> Bool {
            await status.allSatisfy(\.isUpToDate)
                && !templates.values.contains { $0.isRendering || awaitsFiles($0) }
        }
        guard await isDone() else { return false }
        if !localInputs.isEmpty { await scanner.scan() }
        return await isDone()
    }

    /// Why an installed file may differ from the store; nil if it does not.
    private func caveat(about watched: WatchedTemplate, unconfirmed: [TemplateDependency])
        -> String?
    {
        // A single run has done its job with those instances, and has logged a warning.
        if let retention = watched.retention, !settings.isOneShot { return retention }
        guard !watched.localInputs.contains(where: scanner.files.isBeingWritten) else {
            return "waiting for the template, or a file that it reads, to stop changing"
        }
        guard watched.dependencies.isDisjoint(with: unconfirmed) else {
            return "may be stale: the store was restored, and instances are registering again"
        }
        let interruptions: [KVClientError?] =
            watched.prefixes.map { keys.cache.interruption(of: .prefix($0)) }
            + [watched.readsCatalog ? catalogState.interruption : nil]
        return interruptions.compactMap { $0.map { "may be stale: \($0)" } }.min()
    }

    /// The status of all files, ordered by path.
    var status: [TemplateStatus] {
        get async {
            var status: [TemplateStatus] = []
            let unconfirmed: [TemplateDependency] =
                catalogState.recovering?.retainedTopics.map { .catalog($0) } ?? []
            for (path, watched) in templates.sorted(by: { $0.key < $1.key }) {
                let lost: [String] = watched.prefixes.filter(keys.isLost).map {
                    String(untrusted: $0)
                }
                guard watched.problem == nil || lost.isEmpty else {
                    let text: String =
                        "keeping the file, even if its services change: the store was rebuilt, and has "
                        + "no keys under \(lost.sorted().joined(separator: ", ")); restore it, or write "
                        + "a key there, which you may delete again"
                    status.append(TemplateStatus(path: path, isUpToDate: false, text: text))
                    continue
                }
                let isDeployed: Bool = schedule.hasRendered(path) && pass.definitions[path] == nil
                let file: FileDeployer.Status? = isDeployed ? await deployer?.status(of: path) : nil
                let isOverwritten: Bool =
                    settings.isOneShot ? false : await deployer?.detectOverwrite(of: path) == true
                status.append(
                    TemplateStatus(
                        of: watched, file: file,
                        caveat: caveat(about: watched, unconfirmed: unconfirmed),
                        isOverwritten: isOverwritten))
            }
            return status
        }
    }
}
