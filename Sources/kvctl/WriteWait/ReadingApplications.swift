import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletRollingCore

/// Finds the applications that read some written values.
struct ReadingApplications {
    let values: WrittenValues
    /// The applications of `--app`; empty for all.
    let named: [ApplicationKeys]
    let client: KVClient

    /// The applications that have ever read the values, and are still on record.
    func read() async throws(KVClientError) -> [ApplicationWait] {
        var all: [(app: ApplicationKeys, state: Application)] = []
        if named.isEmpty {
            // Reading only the permitted part could miss an application.
            let (pairs, revision) = try await client.state(of: .prefix(ApplicationKeys.root))
            all = ApplicationKeys.applications(in: pairs, revision)
        }
        for app in named where !all.contains(where: { $0.app == app }) {
            all.append((app, try await app.read(client)))
        }
        return all.filter { isReader($0.state) }.map { ApplicationWait($0.app, $0.state) }
    }

    private func isReader(_ state: Application) -> Bool {
        guard !state.instances.isEmpty else {
            return state.proven.keys.contains(where: values.hasKey(under:))
        }
        // An instance of 0.5.0 does not record its prefixes.
        let prefixes: Set<Data> = Set(state.statuses.flatMap { $0.prefixes ?? [Data()] })
        return prefixes.contains(where: values.hasKey(under:))
            || state.hasAbandonedChange && state.proven.keys.contains(where: values.hasKey(under:))
    }

    /// Fails if the user lacks a permission that the wait needs.
    func checkPermissions() async throws {
        let remedy: String = named.isEmpty ? ". To wait for fewer applications, use --app" : ""
        do throws(KVClientError) {
            let found: [ApplicationKeys] = try await read().filter(\.isActive).map(\.app)
            for app in named.isEmpty ? found : named { try await check(.delete(.key(app.probe))) }
        } catch {
            throw Self.explained(error, remedy: remedy)
        }
        do throws(KVClientError) {
            try await check(.get(.prefix(ReservedKeys.rollouts)))
            // An import reads its keys before it writes.
            if case .put(let key, _) = values { try await check(.get(.key(key))) }
        } catch {
            throw Self.explained(error, remedy: "")
        }
    }

    /// The server also checks the permissions of the branch that does not run.
    private func check(_ operation: KVTransaction.Operation) async throws(KVClientError) {
        _ = try await client.commit(KVTransaction(then: [], else: [operation]))
    }

    private static func explained(_ error: KVClientError, remedy: String) -> any Error {
        guard error.kind == .refused(.permissionDenied) else { return error }
        return CommandFailure(
            "--wait lacks a permission, so nothing was written: \(error)\(remedy)")
    }
}

extension ApplicationWait {
    /// False for an application that is scaled to zero, unless a change has taken it down.
    var isActive: Bool {
        !state.instances.isEmpty || state.stopReason != nil || state.hasAbandonedChange
    }
}
