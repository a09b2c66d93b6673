import KVClient
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// Finds the values that `kvctl run` starts with, and those to try if the program fails with them.
struct ProgramStartup {
    typealias Version = ProgramRunner.State.Version

    let options: RunCommand
    let source: ConfigurationSource
    let delivery: ProgramDelivery

    private var cached: [Version] { source.cachedStates().compactMap(delivery.validVersion) }

    /// The cache file's versions, in place of values that cannot be read or used.
    func versions(after cause: String) -> [Version] {
        let versions: [Version] = cached
        if let path = source.cache?.path, !versions.isEmpty {
            Output.printError("\(cause); starting with the values in \(path)")
        }
        return options.isService ? versions : Array(versions.prefix(1))
    }

    /// An instance can start without the application's state, and corrects its values later. A job
    /// cannot.
    func readApplication(_ client: KVClient) async throws(CommandFailure) -> Application? {
        guard let keys = options.rolling.app else { return nil }
        guard options.once else { return try? await keys.read(client) }
        do throws(KVClientError) {
            let application: Application = try await keys.read(client)
            if application.proven.isEmpty, application.failure == nil {
                Output.printError(
                    "warning: no instance of \(keys.name.shellQuoted) has proven any values, so "
                        + "the newest apply; check the name")
            }
            return application
        } catch {
            let prefix = String(rawBytes: keys.all.start)
            throw CommandFailure("--app needs to read the prefix \(prefix): \(error)")
        }
    }

    /// Empty if no valid values are known.
    func versions(given state: ConfigurationState, _ application: Application?, newest: [Version])
        async -> [Version]
    {
        guard options.isService else {
            guard application != nil else { return newest }
            return await Array(proven(state, application, newest: newest).prefix(1))
        }
        var first: [Version] = newest
        var rest: [ConfigurationState?] = []
        if options.rolling.app != nil {
            first = await proven(state, application, newest: newest)
            // Also if no change is open, the values of the application's last run may help.
            if let application,
                source.applicationPrefixes.contains(where: {
                    application.startingPoint(of: $0) == nil
                })
            {
                rest.append(try? await source.provenState(state) { application.proven[$0]?.record })
            }
        }
        if !source.subscriptions.isEmpty {
            rest.append(try? await source.read(withStagedValues: false))
        }
        let saved: [Version] = first.isEmpty ? versions(after: "the values are invalid") : cached
        return first + saved + rest.compactMap { $0.flatMap(delivery.validVersion) }
    }

    private func proven(_ state: ConfigurationState, _ application: Application?, newest: [Version])
        async -> [Version]
    {
        let cause: String =
            application?.stopReason.map { "a change has stopped (\($0))" }
            ?? "a change is in progress"
        if let application,
            let proven = try? await source.provenState(
                state,
                at: options.once
                    ? application.startingPoint(ofJob:) : application.startingPoint(of:),
                keepsStaged: application.hasProven,
                parts: options.once ? application.provenParts(ofJob:) : { [$0] })
        {
            guard let version = delivery.validVersion(of: proven),
                version.values != newest.first?.values,
                await !jobTakes(newest, insteadOf: version, application)
            else {
                return newest
            }
            Output.printError(
                "\(cause); starting with the proven values of revision \(version.revision)")
            return [version]
        }
        if let application, let saved = cached.first,
            await jobTakes(newest, insteadOf: saved, application)
        {
            return newest
        }
        let loss: String =
            application == nil
            ? "the proven values cannot be read"
            : "\(cause), and the store no longer has the proven values"
        let saved: [Version] = versions(after: loss)
        if saved.isEmpty { Output.printError("\(loss); trying the newest values") }
        return saved.isEmpty ? newest : saved
    }

    /// An instance decides this while it runs. A job gets what a new instance would start with.
    private func jobTakes(
        _ newest: [Version], insteadOf proven: Version, _ application: Application
    )
        async -> Bool
    {
        guard options.once, let newest = newest.first else { return false }
        let failed: ConfigurationState? = await source.pastState(
            at: application.failure?.revision ?? 0)
        return newest.values
            == ProgramRunner.State.valuesOfJob(
                options.policy, prefixes: source.applicationPrefixes, in: application,
                proven: proven, newest: newest,
                failed: failed.flatMap(delivery.validVersion)?.values)
    }
}
