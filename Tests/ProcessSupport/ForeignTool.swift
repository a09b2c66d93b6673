import Foundation
import MartletTestSupport
import Synchronization
import Testing

/// A program that some tests need and the build does not. `Scripts/test-tools.sh` provides each.
package enum ForeignTool: String, Sendable {
    case age, browser, cc, curl, dig, etcdctl, git, h2load, ip, nginx, openssl, packaging,
        prometheus
    case python3, pythonClients, xz, zsh

    package static let nginxPath: String = Repository.url(".build/test-nginx/usr/sbin/nginx").path
    package static let prometheusDirectory: String = Repository.url(
        ".build/test-prometheus/usr/bin"
    ).path
    /// The interpreter that has `pythonClients`.
    package static let pythonPath: String = Repository.url(".build/test-venv/bin/python").path

    /// Records an issue if the current test runs a foreign program that it has not declared.
    package static func checkDeclared(_ program: String) {
        let name = URL(fileURLWithPath: program).lastPathComponent
        let aliases: [String: ForeignTool] = ["python": .pythonClients, "promtool": .prometheus]
        guard let tool = aliases[name] ?? ForeignTool(rawValue: name), let test = Test.current,
            !test.traits.contains(where: { ($0 as? ToolRequirement)?.tools.contains(tool) == true })
        else { return }
        Issue.record("the test runs \(name): give it the trait .needs(.\(tool))")
    }
}

/// Skips a test whose foreign programs are missing, or fails it if `CI` is set. With
/// `MARTLET_TEST_TOOLS=install` it first tries to install them.
package struct ToolRequirement: TestTrait, SuiteTrait {
    private struct MissingTool: Error, CustomStringConvertible {
        let description: String
    }

    let tools: [ForeignTool]
    package var isRecursive: Bool { true }

    private static let installs: Bool =
        ProcessInfo.processInfo.environment["MARTLET_TEST_TOOLS"] == "install"
    private static let isCI: Bool = !(ProcessInfo.processInfo.environment["CI"] ?? "").isEmpty
    private static let results:
        Mutex<[ForeignTool: (output: String, errors: String, code: Int32)]> = Mutex([:])

    package func prepare(for test: Test) async throws {
        for tool in tools {
            let result = try Self.results.withLock { results in
                let result = try results[tool] ?? Self.provide(tool)
                results[tool] = result
                return result
            }
            guard result.code != 0 else { continue }
            if Self.isCI { throw MissingTool(description: result.output) }
            let reason = String(result.output.split(whereSeparator: \.isNewline).last ?? "")
            try await ConditionTrait.disabled(Comment(rawValue: reason)).prepare(for: test)
        }
    }

    /// Runs the script with both of its streams in `output`, so that their order is kept.
    private static func provide(
        _ tool: ForeignTool
    ) throws -> (output: String, errors: String, code: Int32) {
        let script: String = Repository.url("Scripts/test-tools.sh").path
        let action: String = installs ? "install" : "check"
        return try run(
            "sh", ["-c", #"exec "$0" "$@" 2>&1"#, script, action, tool.rawValue],
            limitSeconds: scriptLimitSeconds)
    }
}

extension Trait where Self == ToolRequirement {
    package static func needs(_ tools: ForeignTool...) -> Self { ToolRequirement(tools: tools) }
}
