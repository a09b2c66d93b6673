import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// A temporary directory and free loopback ports that replace the manual's paths and addresses.
struct ExampleSandbox {
    /// Ports that the examples use besides those of members. The last two map to the ports that
    /// `cluster.sh --base-port` gives its agent.
    private static let servicePorts = [2390, 4318, 5432, 8000, 8080, 8500, 8600]
    private static let hosts = 1...5

    private let directory = FileManager.default.temporaryDirectory
        .appendingPathComponent("martlet-\(UUID().uuidString)")
    /// Members are laid out as by `cluster.sh --base-port`; the service ports follow the first.
    private let basePort: Int

    init() throws {
        basePort = try Ports.consecutive(10 * Self.hosts.count).lowerBound
        try FileManager.default.createDirectory(
            at: directory.appendingPathComponent("examples"), withIntermediateDirectories: true)
    }

    func remove() { try? FileManager.default.removeItem(at: directory) }

    func read(_ name: String) -> String {
        let data = try? Data(contentsOf: directory.appendingPathComponent(name))
        return String(decoding: data ?? Data(), as: UTF8.self)
    }

    /// Writes text with its addresses and system paths redirected into the sandbox.
    func write(_ text: String, to name: String) throws {
        var text = text.replacing(#/(localhost|127\.0\.0\.1):(?=2379|2380)/#, with: "10.0.0.1:")
        for host in Self.hosts {
            let port = basePort + 10 * (host - 1)
            text.replace("10.0.0.\(host):2379", with: "127.0.0.1:\(port)")
            text.replace("10.0.0.\(host):2380", with: "127.0.0.1:\(port + 1)")
        }
        text.replace(#/10\.0\.0\.\d+/#, with: "127.0.0.1")
        text.replace(#/\d+/#) { number -> String in
            let index = Self.servicePorts.firstIndex { String($0) == number.output }
            return index.map { String(basePort + 2 + $0) } ?? String(number.output)
        }
        text.replace(#/([\s="'>])(/(?:etc|run|var)/)/#) { match -> String in
            "\(match.1)\(directory.path)\(match.2)"
        }
        try text.write(
            to: directory.appendingPathComponent(name), atomically: false, encoding: .utf8)
    }

    /// Runs a script in a clean environment, with its output in the file `log`. At the time limit,
    /// `timeout` ends the script's whole process group.
    func execute(_ script: String) throws -> Int32 {
        let inherited = ProcessInfo.processInfo.environment
            .filter { ["PATH", "LD_LIBRARY_PATH"].contains($0.key) }
            .map { "\($0.key)=\($0.value)" }
        let variables = [
            "HOME=\(directory.path)", "BASE_PORT=\(basePort)", "REPOSITORY=\(Repository.root.path)",
            "NGINX_PROGRAM=\(ForeignTool.nginxPath)",
            "PROMTOOL=\(ForeignTool.prometheusDirectory)/promtool",
            "PROGRAMS=\(builtProgram("kvctl").deletingLastPathComponent().path)",
        ]
        let command = [
            "sh", "-c", "cd && exec timeout -k 30 \(scriptLimitSeconds) bash \(script) >log 2>&1",
        ]
        return try run(
            "env", ["-i", "--default-signal"] + inherited + variables + command,
            limitSeconds: scriptLimitSeconds + hangLimitSeconds
        ).code
    }
}
