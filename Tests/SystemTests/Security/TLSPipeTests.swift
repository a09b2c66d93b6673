import Foundation
import MartletProcessSupport
import Testing

@Suite("A pipe in place of a TLS file", .serialized)
struct TLSPipeTests {
    @Test("does not block a running member", .needs(.curl, .openssl), arguments: 0..<3)
    func reload(position: Int) async throws {
        let ca = try TestCA()
        let pair = try ca.issue("server")
        let cluster = try ProcessCluster(size: 1)
        let sources = [pair.certificate, pair.key, ca.certificate]
        let files = sources.indices.map { cluster.directory.path + "/\($0).pem" }
        for (source, file) in zip(sources, files) {
            try FileManager.default.copyItem(atPath: source, toPath: file)
        }
        let url = "https://127.0.0.1:\(cluster.clientPorts[0])"
        try cluster.start(
            0,
            cluster.arguments(0) + [
                "--listen-client-urls", url, "--cert-file", files[0], "--key-file", files[1],
                "--trusted-ca-file", files[2],
            ])
        func isHealthy() throws -> Bool {
            try run(
                "curl",
                [
                    "--noproxy", "*", "-sfm5", "--cacert", ca.certificate, "--cert",
                    pair.certificate, "--key", pair.key, url + "/health",
                ]
            ).code == 0
        }
        try await eventually(cluster.log(0)) { try isHealthy() }
        try #require(unlink(files[position]) == 0 && mkfifo(files[position], 0o600) == 0)
        try await eventually(cluster.log(0)) {
            try isHealthy() && cluster.log(0).contains("is not a regular file")
        }
    }
}
