import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletTextDecoding

extension ApplicationKeys: ExpressibleByArgument {
    package init?(argument: String) { self.init(name: argument) }

    /// Fails if the application has no instance, not even a lost one, and no failure.
    func checkExists(_ state: Application?) throws(CommandFailure) {
        guard state.map({ $0.instances.isEmpty && $0.traces.isEmpty && $0.failure == nil }) ?? true
        else { return }
        throw CommandFailure(
            "no instance of \(name.shellQuoted) is running; check the name, or start one with "
                + "kvctl run --app \(name.shellQuoted)")
    }

    func readExisting(_ client: KVClient) async throws -> Application {
        let state: Application = try await read(client)
        try checkExists(state)
        return state
    }

    /// All applications that the caller may read, by name.
    static func readAll(_ client: KVClient) async throws(KVClientError) -> [(String, Application)] {
        var records = ReaderRecords()
        records.replace(
            ReaderRecords.applicationRange, with: try await client.readableState(under: root))
        return records.applications.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}

/// What an instance reads and writes.
extension ApplicationKeys {
    private static let pausePerInstance: Duration = .milliseconds(1)

    /// The arrivals, and the departures of the last five minutes. An older one was a scale-in.
    func membershipHistory(_ client: KVClient) async throws(KVClientError) -> [Succession.Step] {
        let since: Int64 = try await client.revision(at: TimeText.now - 300_000, asking: all) ?? 0
        return try await client.history(of: all).events.compactMap { event in
            let id = String(
                untrusted: event.kv.key.split(separator: KeyPathMapping.slash).last ?? Data())
            return switch (Array(event.kv.key), event.type) {
            case (options(id), .put) where event.kv.version == 1: .traceCreated(id: id)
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
        let trace: Application.Trace? = write.basis.traces[id]
        var options: Options = options
        options.revision = write.status.state == .ready ? write.status.seen : trace?.revision
        if trace?.lease != traceLease || trace?.revision != options.revision {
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
