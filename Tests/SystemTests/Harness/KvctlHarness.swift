import Foundation
import MartletProcessSupport
import Testing

/// A running cluster, with helpers that run kvctl against it.
struct KvctlHarness {
    let cluster: ProcessCluster
    let client: RawClient

    init(size: Int = 1, serverArguments: [String] = []) async throws {
        cluster = try await ProcessCluster.started(size: size, extraArguments: serverArguments)
        client = try await cluster.connect()
    }

    /// A path in this test's temporary directory.
    func path(_ name: String) -> String { cluster.directory.appendingPathComponent(name).path }

    /// Runs kvctl. Its standard input is empty unless `input` is given.
    func kvctl(
        _ arguments: String..., input: String? = nil
    ) throws -> (output: String, errors: String, code: Int32) {
        try run(
            ProcessCluster.program("kvctl").path, arguments,
            environment: ["MARTLET_ENDPOINTS": cluster.endpoints], input: input)
    }

    /// Runs a shell script with kvctl's path in `$KVCTL` and the test's directory in `$DIR`.
    func script(_ text: String) throws -> String {
        let result = try run(
            "bash", ["-euc", text],
            environment: [
                "MARTLET_ENDPOINTS": cluster.endpoints, "DIR": cluster.directory.path,
                "KVCTL": ProcessCluster.program("kvctl").path,
            ], limitSeconds: scriptLimitSeconds)
        #expect(result.code == 0, "\(result.errors)")
        return result.output
    }

    /// Starts kvctl in the background.
    func start(_ arguments: [String]) throws -> BackgroundCommand {
        try BackgroundCommand(
            ProcessCluster.program("kvctl"), arguments, in: cluster.directory,
            environment: ["MARTLET_ENDPOINTS": cluster.endpoints, "DIR": cluster.directory.path])
    }
}
