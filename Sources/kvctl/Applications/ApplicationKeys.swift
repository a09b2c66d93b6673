import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletRollingCore
import MartletTextDecoding

/// The argument of `--app`, and the stored form of its `Application`.
struct ApplicationKeys: ExpressibleByArgument, Equatable, Sendable {
    /// What the web UI needs of an instance's command line. It is also the instance's trace.
    struct Options: Codable, Sendable {
        let name: String
        /// A later one overrides an earlier one.
        let prefixes: [Data]
        /// The keys of `--put`, which do not exist while the instance is unavailable.
        let put: [Data]
    }

    static let root: [UInt8] = ReservedKeys.start + "apps/".utf8
    private static let pausePerInstance: Duration = .milliseconds(1)

    let name: String

    init?(argument: String) {
        guard !argument.isEmpty, !argument.contains("/") else { return nil }
        name = argument
    }

    var all: KeyRange { .prefix(key("")) }
    var failure: [UInt8] { key("failure") }
    var barrier: [UInt8] { key("probe") }
    var retry: [UInt8] { key("retry") }
    var skip: [UInt8] { key("skip") }
    func turn(_ id: String) -> [UInt8] { key("turns/\(id)") }
    private func instance(_ id: String) -> [UInt8] { key("instances/\(id)") }
    private func options(_ id: String) -> [UInt8] { key("options/\(id)") }
    private func proven(_ prefix: Application.Prefix) -> [UInt8] { key("proven/") + prefix }
    private func key(_ rest: String) -> [UInt8] { Self.root + "\(name)/\(rest)".utf8 }

    func read(_ client: KVClient) async throws(KVClientError) -> Application {
        let (pairs, revision) = try await client.state(of: all)
        return application(pairs, revision)
    }

    /// Like `read`, but fails if the application has no instance, not even a lost one, and no failure.
    func readExisting(_ client: KVClient) async throws -> Application {
        let state: Application = try await read(client)
        guard state.instances.isEmpty, state.traces.isEmpty, state.failure == nil else {
            return state
        }
        throw CommandFailure(
            "no instance of \(name.shellQuoted) is running; check the name, or start one with "
                + "kvctl run --app \(name.shellQuoted)")
    }

    /// All applications that the caller may read, by name.
    static func readAll(_ client: KVClient) async throws(KVClientError) -> [(String, Application)] {
        let (pairs, revision) = try await client.readableState(under: root)
        return applications(in: pairs, revision).map { ($0.app.name, $0.state) }
    }

    /// Decodes the keys under `root`, and sorts the result by name.
    static func applications(in pairs: [Etcd.KeyValue], _ revision: Int64)
        -> [(app: ApplicationKeys, state: Application)]
    {
        let groups: [Data: [Etcd.KeyValue]] = Dictionary(grouping: pairs) {
            $0.key.dropFirst(root.count).prefix { $0 != KeyPathMapping.slash }
        }
        return groups.compactMap { name, pairs in
            ApplicationKeys(argument: String(untrusted: name)).map {
                (app: $0, state: $0.application(pairs, revision))
            }
        }.sorted { $0.app.name < $1.app.name }
    }

    /// The arrivals, and the departures of the last five minutes. An older one was a scale-in.
    func membershipHistory(_ client: KVClient) async throws(KVClientError) -> [Succession.Step] {
        let since: Int64 = try await client.revision(at: TimeText.now - 300_000, asking: all) ?? 0
        return try await client.history(of: all).events.compactMap { event in
            let id = String(
                untrusted: event.kv.key.split(separator: KeyPathMapping.slash).last ?? Data())
            return switch (Array(event.kv.key), event.type) {
            case (options(id), .put): .traceCreated(id: id)
            case (options(id), .delete): .traceDeleted(id: id)
            case (instance(id), .delete) where event.kv.modRevision > since: .statusDeleted(id: id)
            default: nil
            }
        }
    }

    /// Passes on the newest state after each change, until the task is cancelled.
    ///
    /// Every instance sees every other's writes, and its work for one state grows with their number.
    /// So does the pause between two states, or a large application would spend its time on states
    /// that are already outdated.
    func follow(_ client: KVClient, _ take: (Application) -> Void) async {
        let backlog: Backlog = Backlog()
        async let _ = backlog.fill(
            from: client.follow(all).retryingRejections {
                Output.printError("\($0); changes wait until \(name)'s keys are readable")
            })
        var state = Application()
        for await _ in backlog.arrivals {
            guard let changes = backlog.take() else { continue }
            if changes.isWholeState { state = Application() }
            for event in changes.events.values {
                decode(event.kv, exists: event.type == .put, into: &state)
            }
            state.revision = changes.revision
            take(state)
            try? await Task.sleep(for: Self.pausePerInstance * state.instances.count)
        }
    }

    private func application(_ pairs: [Etcd.KeyValue], _ revision: Int64) -> Application {
        pairs.reduce(into: Application(revision: revision)) { decode($1, exists: true, into: &$0) }
    }

    private func decode(_ pair: Etcd.KeyValue, exists: Bool, into state: inout Application) {
        let path = String(untrusted: pair.key.dropFirst(all.start.count))
        let id = String(path.drop { $0 != "/" }.dropFirst())
        let written: Int64 = exists ? pair.modRevision : 0
        let prefix: Application.Prefix = Data(pair.key.dropFirst(proven(Data()).count))
        switch Array(pair.key) {
        case instance(id):
            // A status that this release cannot read counts against the limit.
            let status: Application.Instance =
                (try? JSONDecoder().decode(Application.Instance.self, from: pair.value))
                ?? Application.Instance(
                    name: id, state: .unready)
            state.instances[id] = exists ? (status, written) : nil
        case options(id):
            let options: Options? = try? JSONDecoder().decode(Options.self, from: pair.value)
            state.traces[id] = options.map {
                Application.Trace(name: $0.name, prefixes: $0.prefixes, lease: pair.lease)
            }
        case turn(id): state.turns[id] = exists ? written : nil
        case proven(prefix):
            // The next instance that is up to date replaces an unreadable record.
            let record: Application.Proven? = try? JSONDecoder().decode(
                Application.Proven.self, from: pair.value)
            state.proven[prefix] =
                exists ? (record ?? Application.Proven(revision: 0), written) : nil
        case failure:
            state.failure = try? JSONDecoder().decode(Application.Failure.self, from: pair.value)
            state.failureWritten = written
            // A revision from before the cluster was rebuilt would also stop every fix.
            let failedRevision: Int64 = state.failure?.revision ?? 0
            if failedRevision > written { state.failure?.revision = written }
        case barrier: state.barrier = written
        case retry: state.retry = written
        case skip: state.skip = written
        default: break
        }
    }

    func transaction(
        _ write: Application.Write, _ options: Options, lease: Int64, traceLease: Int64
    ) -> KVTransaction {
        let id: String = write.id
        var conditions: [KVTransaction.Condition] = [
            .modRevision(of: instance(id), .equal, write.basis.instances[id]?.written ?? 0),
            .modRevision(of: failure, .equal, write.basis.failureWritten),
        ]
        if write.isClaim {
            conditions.append(.noPuts(in: all, after: write.basis.revision))
        }
        var operations: [KVTransaction.Operation] = [
            .put(instance(id), Self.encoded(write.status), lease: lease),
            write.status.state == .updating
                ? .put(turn(id), write.status.name) : .delete(.key(turn(id))),
        ]
        if write.basis.traces[id]?.lease != traceLease {
            operations.append(.put(self.options(id), Self.encoded(options), lease: traceLease))
        }
        for (kind, text) in [("stopped", write.stopReason), ("stalled", write.status.stall)] {
            let marker: [UInt8] = key("\(kind)/\(id)")
            operations.append(text.map { .put(marker, $0, lease: lease) } ?? .delete(.key(marker)))
        }
        operations += write.removedTurns.map { .delete(.key(turn($0))) }
        for (prefix, record) in write.proven {
            let key: [UInt8] = proven(prefix)
            conditions.append(
                .modRevision(of: key, .equal, write.basis.proven[prefix]?.written ?? 0))
            operations.append(record.map { .put(key, Self.encoded($0)) } ?? .delete(.key(key)))
        }
        if write.failure != write.basis.failure {
            operations.append(
                write.failure.map { .put(failure, Self.encoded($0)) } ?? .delete(.key(failure)))
        }
        return KVTransaction(if: conditions, then: operations)
    }

    static func encoded(_ record: some Encodable) -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return (try? encoder.encode(record)) ?? Data()
    }
}
