import MartletFilePlanning

/// A service with any number of files that share one command, and its agent.
final class ModelService {
    let machine: ModelMachine
    let paths: [String]
    var agent: ModelAgent

    init(files count: Int, checks: FileCase.Checks = .none, restarts: Bool = false) throws {
        var scenario = FileCase(number: 0, events: 0)
        scenario.checks = checks
        scenario.restarts = restarts
        paths = (0..<count).map { "file\(100 + $0)" }
        machine = ModelMachine(scenario, command: "reload", isTracing: false, paths: paths)
        agent = ModelAgent(on: machine)
        for path in paths { agent.define(path, scenario.settings(of: path, command: "reload")) }
        render(paths, as: ModelMachine.first)
        try run(for: 1)
    }

    var failedRuns: Int { machine.runs.count { !$0.hasSucceeded } }

    var heldPaths: [String] { paths.filter { !agent.isUpToDate($0) } }

    /// One pass without revisions, as after a change of instances or of a template's source.
    func render(_ changed: [String], as contents: [UInt8], bad: [String] = []) {
        var files = Dictionary(uniqueKeysWithValues: changed.map { ($0, contents) })
        for path in bad { files[path] = ModelMachine.bad }
        agent.render(files, revisions: [], isForced: false)
    }

    func run(for seconds: Int) throws { try agent.run(for: .seconds(seconds)) }
}
