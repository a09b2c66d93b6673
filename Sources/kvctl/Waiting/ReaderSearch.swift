import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletRollingCore

/// Finds the applications and subscribers that read some written values.
struct ReaderSearch {
    var values: WrittenValues
    /// The applications of `--app`; empty for all.
    let named: [ApplicationKeys]
    let client: KVClient

    /// The applications that have ever read the values and are still on record, and their lost instances.
    func read() async throws(KVClientError) -> (apps: [ApplicationWait], lost: [ReaderReport]) {
        let all: [(app: ApplicationKeys, state: Application)] = try await readAll()
        return (
            all.filter { isReader($0.state) }.map { ApplicationWait($0.app, $0.state) },
            all.flatMap { ReaderReport.lostInstances(of: $0.app.name, $0.state) }
                .filter { values.concerns($0.range) }
        )
    }

    /// The other readers, which `--app` leaves out.
    func readSubscribers() async throws(KVClientError) -> [ReaderReport] {
        guard named.isEmpty else { return [] }
        return try await client.subscriberStatuses().filter { !$0.isInApplication }
            .map(ReaderReport.init).filter { values.concerns($0.range) }
    }

    private func readAll() async throws(KVClientError) -> [(
        app: ApplicationKeys, state: Application
    )] {
        var all: [(app: ApplicationKeys, state: Application)] = []
        if named.isEmpty {
            // Reading only the permitted part could miss an application.
            let (pairs, revision) = try await client.state(of: .prefix(ApplicationKeys.root))
            all = ApplicationKeys.applications(in: pairs, revision)
        }
        for app in named where !all.contains(where: { $0.app == app }) {
            all.append((app, try await app.read(client)))
        }
        return all
    }

    private func isReader(_ state: Application) -> Bool {
        guard !state.instances.isEmpty else {
            return state.proven.keys.contains(where: values.hasKey(under:))
        }
        // An instance with an unreadable status may read any key.
        let prefixes: Set<Data> = Set(state.statuses.flatMap { $0.prefixes ?? [Data()] })
        return prefixes.contains(where: values.hasKey(under:))
            || state.hasAbandonedChange && state.proven.keys.contains(where: values.hasKey(under:))
    }

    /// Whether an application has no instance, and nothing speaks against its next one. A failure or a
    /// lost turn does, until its values are written again: a new instance would try those.
    func isIdle(_ state: Application) async throws(KVClientError) -> Bool {
        guard state.instances.isEmpty else { return false }
        var setbacks: [Int64] = state.hasAbandonedChange ? Array(state.lostTurns.values) : []
        if let failure = state.failure { setbacks.append(failure.revision) }
        guard let latest = setbacks.max() else { return true }
        for prefix in state.proven.keys where values.hasKey(under: prefix) {
            var request: Etcd.RangeRequest = .keys(.prefix([UInt8](prefix)))
            request.minModRevision = latest + 1
            request.keysOnly = true
            request.limit = 1
            do throws(KVClientError) {
                if try await !client.range(request).kvs.isEmpty { return true }
            } catch {
                guard error.kind == .refused(.permissionDenied) else { throw error }
            }
        }
        return false
    }

    /// Returns the readers that have an instance. Fails if the user lacks a permission that the wait needs.
    func checkPermissions() async throws -> [ApplicationWait] {
        var running: [ApplicationWait] = []
        let remedy: String = named.isEmpty ? ". To wait only for some applications, use --app" : ""
        do throws(KVClientError) {
            running = try await read().apps.filter { !$0.state.instances.isEmpty }
            for app in named.isEmpty ? running.map(\.app) : named {
                try await client.checkPermissions(for: [.delete(.key(app.barrier))])
            }
            if named.isEmpty {
                try await client.checkPermissions(for: [.get(.prefix(ReservedKeys.instances))])
            }
        } catch {
            throw Self.explained(error, remedy: remedy)
        }
        do throws(KVClientError) {
            try await client.checkPermissions(for: [.get(.prefix(ReservedKeys.rollouts))])
            // A user who may only write is found by the first keys.
            try await client.checkPermissions(for: values.ranges.prefix(8).map { .get($0) })
        } catch {
            throw Self.explained(error, remedy: "")
        }
        return running
    }

    private static func explained(_ error: KVClientError, remedy: String) -> any Error {
        guard error.kind == .refused(.permissionDenied) else { return error }
        return CommandFailure(
            "--wait lacks a permission, so nothing was written: \(error)\(remedy)")
    }
}
