import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// Locates and runs the scripts in the `Python` directory.
enum PythonScript {
    /// The interpreter that has the third-party etcd clients installed.
    static let interpreter = ForeignTool.pythonPath

    /// Lets a script import the Python harness and the drills.
    static let environment: [String: String] = [
        "PYTHONPATH": path("") + ":" + Repository.url("Scripts").path
    ]

    /// The directory of kvserver, kvctl and kvagent.
    static var programs: String {
        ProcessCluster.program("kvagent").deletingLastPathComponent().path
    }

    static func path(_ name: String) -> String {
        Repository.url("Tests/SystemTests/Python/\(name)").path
    }

    /// Runs a script that needs only the standard library, and expects it to succeed.
    static func check(_ name: String, _ arguments: [String] = []) throws {
        let result = try run(
            "python3", ["-B", path(name)] + arguments, environment: environment,
            limitSeconds: scriptLimitSeconds)
        #expect(result.code == 0, "\(result.errors)\(result.output)")
    }
}
