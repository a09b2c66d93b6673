import Foundation
import MartletFilePlanning
import Testing

@Suite("The agent's promises about files") struct FilePromiseTests {
    @Test(
        "a model service finds no broken promise",
        arguments: [(1, true, 101), (2, false, 199), (2, true, 4_999), (4, false, 100_003)])
    func promises(events: Int, withKills: Bool, stride: Int) {
        let factor = Int(ProcessInfo.processInfo.environment["MARTLET_FILE_CASES"] ?? "") ?? 1
        // A stride with a factor of 2, 3 or 5 would skip whole kinds of cases.
        let step = (max(stride / factor, 1)...).first { $0 % 2 != 0 && $0 % 3 != 0 && $0 % 5 != 0 }!
        let summary = CaseRun.enumerate(events: events, withKills: withKills, stride: step)
        #expect(summary.count > 100)
        #expect(summary.orderedRuns > 20)
        print(
            "\(summary.count) cases of \(events) events; Order judged \(summary.orderedRuns) times")
        for excuse in CaseRun.Excuse.allCases {
            print("  excused in \(summary.excuses[excuse] ?? 0): \(excuse.rawValue)")
        }
        let share = "\(summary.failures.count) of \(summary.count)"
        for (scenario, violation) in summary.failures.prefix(3) {
            Issue.record("\(share): \(violation): \(CaseRun.describe(scenario))")
        }
    }

    @Test(
        "rare sequences break no promise",
        arguments: [
            // A batch of four shrinks to a good and a bad change.
            FileCase(
                .allWithCommand, .expiry, restarts: true, .oneSecond, .badPair, .missedWrites,
                .pair, .oneFailure),
            // A rejected key without a command must not be installed alone.
            FileCase(
                .keyWithoutCommand, .wholeOnCertificate, restarts: false, .threeSteps, .deployment,
                .pair, .badPair, .restart),
            // The command is edited while it loads the only files that work.
            FileCase(
                .allWithCommand, .expiry, restarts: false, .threeSteps, .movedDatabase,
                .editedCommand, .badLimits, .editedCommand),
            // A corrected command inherits a needed change and a bad one.
            FileCase(
                .allWithCommand, .none, restarts: true, .allRetries, .mistypedCommand,
                .movedDatabase, .key, .mistypedCommand),
            FileCase(
                .allWithCommand, .blind, restarts: false, .allRetries, .mistypedCommand, .badPair,
                .key, .movedDatabase),
        ])
    func rareSequences(scenario: FileCase) {
        let run = CaseRun(scenario)
        #expect(
            run.violation == nil && run.excuses.isSubset(of: [.unknownStarts]),
            "\(CaseRun.describe(scenario))")
    }

    private let machine = ModelMachine(
        FileCase(number: 0, events: 0), command: "reload", isTracing: false)

    private func render(_ files: [String: [UInt8]], with agent: inout ModelAgent) throws {
        for path in files.keys {
            agent.define(path, FileSettings(template: path, command: "reload", check: nil))
        }
        agent.render(files, revisions: [], isForced: false)
        while try agent.step() == machine.now {}
    }

    @Test("the command of a removed template stops, and is still due if the template returns")
    func removal() throws {
        var agent = ModelAgent(on: machine)
        machine.transientFailures = 1
        try render(["site": [1]], with: &agent)
        #expect(agent.hasFailed("site") && machine.disk["site"] == [1])
        agent.remove("site")
        #expect(try agent.step() == nil)
        try render(["site": [1]], with: &agent)
        #expect(agent.isUpToDate("site") && machine.loaded["reload"]?["site"] == [1])
    }

    @Test("a bad new file is removed again, so that the service's other files can be loaded")
    func badFirstFile() throws {
        var agent = ModelAgent(on: machine)
        try render(["list": ModelMachine.first], with: &agent)
        try render(["site": ModelMachine.bad], with: &agent)
        try render(["list": [1]], with: &agent)
        #expect(machine.disk["site"] == nil && machine.loaded["reload"]?["list"] == [1])
    }

    @Test("a stopped service does not hold up a file without a command")
    func bystander() throws {
        var agent = ModelAgent(on: machine)
        agent.define("list", FileSettings(template: "list", command: nil, check: nil))
        try render(["limits": ModelMachine.first], with: &agent)
        machine.transientFailures = .max
        for value: UInt8 in 1...3 {
            agent.render(["limits": [value], "list": [value]], revisions: [], isForced: false)
            while try agent.step() == machine.now {}
            #expect(machine.disk["list"] == [value])
        }
        #expect(agent.isUpToDate("list"))
    }

    @Test(
        "a failure puts back what an operator has left on disk, also after a restart",
        arguments: [FileCase.Checks.none, .wholeOnAll, .blind], [[7], nil] as [[UInt8]?])
    func edit(checks: FileCase.Checks, contents: [UInt8]?) throws {
        let service = try ModelService(files: 2, checks: checks)
        let path: String = service.paths[0]
        try service.machine.write(contents, to: path)
        service.render([], as: [], bad: [path])
        try service.run(for: 5)
        service.agent.restart()
        for path in service.paths {
            service.agent.define(
                path, service.machine.scenario.settings(of: path, command: "reload"))
        }
        service.render([service.paths[1]], as: ModelMachine.first, bad: [path])
        try service.run(for: 500)
        #expect(service.agent.hasFailed(path) && service.machine.disk[path] == contents)
        #expect(service.machine.runs.allSatisfy { !$0.hasSucceeded || $0.disk[path] == contents })
    }

    @Test("retries leave a repaired file alone until it is rendered again")
    func repair() throws {
        var agent = ModelAgent(on: machine)
        try render(["limits": ModelMachine.bad], with: &agent)
        try machine.write([7], to: "limits")
        agent.planner.noteRepair(of: "limits", contents: [7])
        #expect(try agent.step() == nil && agent.hasFailed("limits"))
        try render(["limits": [1]], with: &agent)
        #expect(agent.isUpToDate("limits") && machine.disk["limits"] == [1])
    }
}
