import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletSettings

extension Rollouts {
    /// Finds the rollout that a command's argument names. Without one, the user
    /// may mean a rolling change, so the error describes the applications that the argument fits.
    func find(
        _ argument: String, isWaiting: Bool = false, _ globals: GlobalOptions,
        read: () async throws -> State
    ) async throws
        -> (state: State, entry: StoredRollout)
    {
        let failure: any Error
        do {
            let state: State = try await read()
            return (state, try state.find(argument))
        } catch let error as CommandFailure {
            failure = error
        } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
            failure = error
        }
        let changes: [RollingChange] = await applications(matching: argument)
        if failure is CommandFailure,
            let stopped = changes.first(where: { $0.state.stopReason != nil })
        {
            let summary: [UInt8] = await stopped.explained(client, globals).summary(globals.printer)
            throw CommandFailure(
                lines: [
                    "\(argument.shellQuoted) has no canary rollout, but the rolling change of \(stopped.name) has stopped:"
                ] + String(rawBytes: summary).split(separator: "\n").map(String.init))
        }
        for name in changes.map(\.name.shellQuoted) {
            let command: String = globals.connection.suggestion(
                "kvctl rollout status --app \(name)" + (isWaiting ? " --wait" : ""))
            Output.note("kvctl: for the rolling change of \(name), run: \(command)")
        }
        throw failure
    }

    /// Those that have this name, or read this key or prefix.
    private func applications(matching argument: String) async -> [RollingChange] {
        let prefix: [UInt8] = DirectoryPrefix(argument.rawBytes).bytes
        guard let applications = try? await ApplicationKeys.readAll(client) else { return [] }
        return applications.compactMap { name, application in
            let isReader: Bool = application.statuses.flatMap { $0.prefixes ?? [] }.contains {
                $0.starts(with: prefix) || prefix.starts(with: $0)
            }
            return isReader || name == argument
                ? RollingChange(name: name, state: application) : nil
        }
    }
}
