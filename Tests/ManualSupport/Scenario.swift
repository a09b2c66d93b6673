import Foundation
import MartletTestSupport
import Testing

/// Each script in `Scenarios` sets up what its code blocks assume, runs them twice and checks their
/// effects.
package enum Scenario: String {
    case readme, configuration, agent, deployment, recovery, security, gateway, monitoring
    case migration, services, consul, sites, reload, leases, pipeline, secrets
}

package func check(_ scenario: Scenario) throws {
    let sandbox = try ExampleSandbox()
    defer { sandbox.remove() }
    var names: Set<String> = []
    for block in try MarkdownPage.all().flatMap(\.blocks) {
        guard case .example(scenario.rawValue, let name)? = block.marker else { continue }
        let isNew = names.insert(name).inserted
        #expect(isNew, "two blocks are named \(name)")
        try sandbox.write(block.code, to: "examples/\(name)")
    }
    for script in ["harness.sh", "\(scenario.rawValue).sh"] {
        let source = Repository.url("Tests/ManualSupport/Scenarios/\(script)")
        try sandbox.write(try String(contentsOf: source, encoding: .utf8), to: script)
    }
    let code = try sandbox.execute("\(scenario.rawValue).sh")
    try #require(code == 0, "\(sandbox.read("log").suffix(6_000))")
    for round in 1...2 {
        let used = Set(sandbox.read("used.\(round)").split(separator: "\n").map { String($0) })
        #expect(used == names, "round \(round) must use every block")
    }
}
