import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("Failure drills", .serialized, .needs(.python3))
final class DrillTests {
    private struct Results: Decodable {
        struct Drill: Decodable {
            let name: String
            let secondsWithoutWrites: Double
            let acknowledgedPuts: Int
            let violations: [String: [String]]
        }

        let drills: [Drill]
        let skipped: [String: String]
    }

    private static let checks: [String] = [
        "lost writes", "stale reads", "missed events", "early expiries",
    ]
    private let server: URL = ProcessCluster.program("kvserver")
    private let directory: URL = FileManager.default.temporaryDirectory
        .appendingPathComponent("martlet drill \(UUID().uuidString)")

    init() throws {
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(at: directory) }

    private func drill(
        _ arguments: [String], programs: URL
    ) throws -> (output: String, errors: String, code: Int32) {
        try run(
            Repository.url("Scripts/cluster.sh").path,
            ["drill", "--patient", "--dir", directory.path, "--bin", programs.path] + arguments,
            // A member that inherited this would not start.
            environment: ["ETCD_CONFIG_FILE": directory.appendingPathComponent("absent").path],
            limitSeconds: scriptLimitSeconds)
    }

    private func output(_ name: String) throws -> URL {
        let runs: [URL] = try FileManager.default.contentsOfDirectory(
            at: directory.appendingPathComponent("drills"), includingPropertiesForKeys: nil)
        return try #require(runs.first).appendingPathComponent(name)
    }

    private func results() throws -> Results {
        try JSONDecoder().decode(Results.self, from: Data(contentsOf: output("results.json")))
    }

    @Test("each checker fails on a bad history, and the relays delay and cut")
    func parts() throws { try PythonScript.check("drills/parts.py") }

    @Test("every drill passes with short faults")
    func all() throws {
        let result = try drill(["--seconds", "0.5"], programs: server.deletingLastPathComponent())
        try #require(result.code == 0, "\(result.output)\(result.errors)")
        let results: Results = try results()
        #expect(results.drills.count + results.skipped.count == 10)
        #expect(results.skipped.keys.allSatisfy { ["disk-full", "disk-hung"].contains($0) })
        for drill in results.drills {
            #expect(drill.acknowledgedPuts > 0, "\(drill.name)")
            #expect(Self.checks.allSatisfy { drill.violations[$0] == [] }, "\(drill.name)")
        }
        #expect(try String(contentsOf: output("timeline.svg"), encoding: .utf8).contains("jitter"))
        #expect(!FileManager.default.fileExists(atPath: try output("data").path))
    }

    @Test("clients leave a failed member, or say that they cannot", .needs(.etcdctl), .alone)
    func clients() throws {
        let names: [String] = ["stalled", "lagging", "frozen", "cut-off"].map { "clients-\($0)" }
        let result = try drill(names, programs: server.deletingLastPathComponent())
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }

    @Test("clients behind a load balancer leave a failed member", .needs(.etcdctl), .alone)
    func balancedClients() throws {
        let result = try drill(
            ["clients-stalled", "clients-cut-off", "--balancer"],
            programs: server.deletingLastPathComponent())
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }

    @Test("the life-cycle oracle fails on each wrong view")
    func lifeCycleOracle() throws {
        try PythonScript.check("drills/life_cycle.py")
        try PythonScript.check("drills/greeters.py")
    }

    @Test("running clients recover from the events of two short seeds", .needs(.openssl))
    func lifeCycle() throws {
        let result = try drill(
            ["life-cycle", "--seeds", "5-6", "--length", "2", "--jobs", "2"],
            programs: server.deletingLastPathComponent())
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }

    @Test("clients that are too late fail the drill, with exit code 1")
    func lateClients() throws {
        let result = try drill(
            ["clients-frozen", "--seconds", "0.5"], programs: server.deletingLastPathComponent())
        #expect(result.code == 1, "\(result.output)\(result.errors)")
        for client in ["kvctl run", "kvctl lock", "kvagent", "lone kvagent warns"] {
            #expect(result.output.contains("BROKEN clients-frozen, \(client): "))
        }
    }

    @Test("a server that breaks every guarantee fails every check, with exit code 1")
    func broken() throws {
        let wrapper: URL = directory.appendingPathComponent("kvserver")
        let script: String = PythonScript.path("drills/faulty_server.py")
        try "#!/bin/sh\nexec python3 '\(script)' '\(server.path)' \"$@\"\n"
            .write(to: wrapper, atomically: true, encoding: .utf8)
        try #require(chmod(wrapper.path, 0o755) == 0)
        let result = try drill(["partition", "--seconds", "5"], programs: directory)
        try #require(result.code == 1, "\(result.output)\(result.errors)")
        for check in Self.checks {
            #expect(result.output.contains("BROKEN partition, \(check): "), "\(result.output)")
        }
        // The majority cannot elect a leader much sooner than the election timeout.
        #expect(try #require(try results().drills.first).secondsWithoutWrites > 0.5)
        #expect(FileManager.default.fileExists(atPath: try output("data/n1").path))
    }

    @Test(
        "a drill that cannot run reports the reason with a distinct exit code",
        arguments: [
            (["partiton"], 64, "use leader-killed, "), (["--seconds", "0"], 64, "at most 12"),
            (["--etcd", "/dev/null"], 2, "give --etcd the path"), ([], 2, "omit --bin"),
        ] as [([String], Int32, String)])
    func refused(arguments: [String], code: Int32, message: String) throws {
        let result = try drill(arguments, programs: directory)
        #expect(result.code == code && result.errors.contains(message), "\(result.errors)")
    }
}
