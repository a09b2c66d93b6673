import KVClient
import MartletClientCommand

extension ExitStatus {
    /// `import --exit-code` has found a difference.
    static let differs: Int32 = 5

    /// The list of exit codes in the help.
    static let help = """
        EXIT CODES
          0  success
          1  key not found, or another failure; see stderr
          2  invalid arguments
          3  outcome unknown: a write may have been applied; stderr shows how to check
          4  the wait that --timeout allows is over
          5  `import --exit-code` has found a difference
          `run`, `lease run`, `lock` and `elect` exit with their command's exit code,
          with 128 + N if signal N terminated it, with 126 if it cannot be executed,
          and with 127 if it is not found.
        """
}

/// Runs a write. If its outcome is unknown, the error names `check`, a command that reveals it.
func writing<Response>(
    check: @autoclosure () -> String, _ write: () async throws(KVClientError) -> Response
) async throws -> Response {
    let failure: KVClientError
    do throws(KVClientError) {
        return try await write()
    } catch {
        failure = error
    }
    guard failure.kind == .outcomeUnknown else { throw failure }
    throw CommandFailure.outcomeUnknown(failure, check: check())
}

extension GlobalOptions {
    /// Runs a write that returns no data, and prints `done`.
    func change(
        _ done: String, check: String,
        _ change: (KVClient) async throws(KVClientError) -> Etcd.ResponseHeader
    ) async throws {
        let client = try makeClient()
        let header = try await writing(check: check) { () throws(KVClientError) in
            try await change(client)
        }
        Output.write(printer.done(done, header))
    }
}
