import MartletFilePlanning
import Testing

@Suite("The limits on the agent's reloads and on a service's downtime") struct EconomyTests {
    private static let sizes = [1, 4, 6, 50]

    @Test(
        "a service returns at the first retry after a brief failure", arguments: sizes,
        [FileCase.Checks.none, .blind])
    func briefFailure(files: Int, checks: FileCase.Checks) throws {
        let service = try ModelService(files: files, checks: checks, restarts: true)
        service.machine.outageEnd = service.machine.now + .seconds(3)
        for path in service.paths { service.machine.minimums[path] = 1 }
        service.render(service.paths, as: [1])
        try service.run(for: 11)
        #expect(service.machine.isRunning && service.heldPaths.isEmpty)
        #expect(service.machine.runs.count == 3)
    }

    @Test("a service that is down gets its files together, although they came one by one")
    func separateWrites() throws {
        let service = try ModelService(files: 6, restarts: true)
        for path in service.paths { service.machine.minimums[path] = 1 }
        service.machine.outageEnd = service.machine.now + .seconds(200)
        for path in service.paths {
            service.render([path], as: [1])
            try service.run(for: 20)
        }
        try service.run(for: 80 + 61)
        #expect(service.machine.isRunning && service.heldPaths.isEmpty)
        #expect(service.machine.runs.filter(\.isRefused).isEmpty)
    }

    @Test("the last file that a service needs starts it at once")
    func lastWrite() throws {
        let service = try ModelService(files: 3, restarts: true)
        for path in service.paths { service.machine.minimums[path] = 1 }
        service.render(Array(service.paths.dropLast()), as: [1])
        try service.run(for: 100)
        service.render([service.paths[2]], as: [1])
        try service.run(for: 1)
        #expect(service.machine.isRunning && service.heldPaths.isEmpty)
    }

    @Test(
        "checks find the bad files, and one reload loads the others", arguments: [6, 50],
        [[0], [5], [1, 4]])
    func search(files: Int, bad indexes: [Int]) throws {
        let service = try ModelService(files: files, checks: .wholeOnAll)
        let bad = indexes.map { service.paths[$0] }
        service.render(service.paths, as: [1], bad: bad)
        try service.run(for: 1)
        #expect(service.heldPaths == bad && bad.allSatisfy(service.agent.hasFailed))
        #expect(service.machine.checkCount <= 13 * bad.count)
        try service.run(for: 600)
        #expect(service.machine.runs.count == 1)
    }

    @Test("a search that has found nothing before does not delay a new change")
    func repeatedSearch() throws {
        let service = try ModelService(files: 50, checks: .wholeOnAll)
        service.render([], as: [], bad: Array(service.paths.dropFirst()))
        while try service.agent.step() == service.machine.now {}
        let searchEnd = service.machine.checkCount
        while service.machine.checkCount == searchEnd {
            service.machine.now = try #require(try service.agent.step())
        }
        service.render([service.paths[0]], as: [1])
        while !service.agent.isUpToDate(service.paths[0]) { _ = try service.agent.step() }
        #expect(service.machine.checkCount <= searchEnd + 3)
    }

    @Test("a typo in all files costs the retries of one", arguments: sizes)
    func sharedTypo(files: Int) throws {
        let service = try ModelService(files: files)
        service.render([], as: [], bad: service.paths)
        try service.run(for: 1)
        #expect(service.paths.allSatisfy(service.agent.hasFailed))
        try service.run(for: 1_000)
        #expect(service.failedRuns == 6 && service.machine.runs.count == 12)
        #expect(service.paths.allSatisfy(service.agent.planner.hasGivenUp))
    }

    @Test(
        "without a check, files are held with a bad one until it is replaced", arguments: [6, 50])
    func yielding(files: Int) throws {
        let service = try ModelService(files: files + 6)
        let changed = Array(service.paths.prefix(files))
        service.render(changed, as: [1], bad: [changed[2]])
        try service.run(for: 300)
        #expect(service.heldPaths == changed && changed.allSatisfy(service.agent.advisesCheck))
        for path in service.paths.suffix(6) {
            service.render([path], as: [1])
            try service.run(for: 30)
        }
        #expect(service.heldPaths == changed && service.failedRuns == 6 + 5)
        service.render([changed[2]], as: ModelMachine.first)
        try service.run(for: 1)
        #expect(service.heldPaths.isEmpty)
    }

    @Test("a service that is down starts with the good one of two changes")
    func badBatchDuringOutage() throws {
        let service = try ModelService(files: 2, restarts: true)
        service.machine.minimums[service.paths[0]] = 1
        service.render([service.paths[0]], as: [1], bad: [service.paths[1]])
        try service.run(for: 60)
        #expect(service.machine.isRunning && service.heldPaths == [service.paths[1]])
    }

    @Test("files that work only together are loaded, although they came in three writes")
    func threeWrites() throws {
        let service = try ModelService(files: 3)
        service.machine.matchingPaths = service.paths
        for path in service.paths {
            service.render([path], as: [1])
            try service.run(for: 300)
        }
        #expect(service.heldPaths.isEmpty)
    }

    @Test("only the bad one of two changes is reported as failed")
    func verdict() throws {
        let service = try ModelService(files: 2)
        service.render([service.paths[0]], as: [1], bad: [service.paths[1]])
        while try service.agent.step() == service.machine.now {
            #expect(!service.agent.hasFailed(service.paths[0]))
        }
        try service.run(for: 11)
        #expect(service.heldPaths == [service.paths[1]])
        #expect(!service.agent.advisesCheck(service.paths[1]))
    }

    @Test("a list that never stops changing does not starve a retry")
    func busyList() throws {
        let service = try ModelService(files: 2)
        service.machine.transientFailures = 1
        service.render([service.paths[0]], as: [1])
        let end = service.machine.now + .seconds(30)
        var value: UInt8 = 0
        while service.machine.now < end {
            let next = try service.agent.step()
            value = value % 200 + 1
            service.render([service.paths[1]], as: [value])
            service.machine.now = max(next ?? service.machine.now, service.machine.now)
            service.machine.now += .milliseconds(50)
        }
        #expect(service.agent.isUpToDate(service.paths[0]))
    }

    @Test(
        "while the command fails with both versions, the disk has the new one only if it is checked",
        arguments: [(FileCase.Checks.none, ModelMachine.first), (.blind, [1])])
    func keptFile(checks: FileCase.Checks, expected: [UInt8]) throws {
        let service = try ModelService(files: 1, checks: checks)
        service.machine.transientFailures = .max
        service.render(service.paths, as: [1])
        try service.run(for: 5)
        #expect(service.machine.disk[service.paths[0]] == expected)
    }

    @Test(
        "a service that needs one new file starts, although another is bad",
        arguments: [FileCase.Checks.none, .blind])
    func badValueDuringOutage(checks: FileCase.Checks) throws {
        let service = try ModelService(files: 2, checks: checks, restarts: true)
        service.machine.minimums[service.paths[0]] = 1
        service.render([], as: [], bad: [service.paths[1]])
        try service.run(for: 30)
        service.render([service.paths[0]], as: [1])
        try service.run(for: 30)
        #expect(service.machine.isRunning && service.heldPaths == [service.paths[1]])
    }

    @Test(
        "a pair in two writes is loaded beside a bad value, and after a transient failure",
        arguments: [0, 1])
    func latePair(transientFailures: Int) throws {
        let service = try ModelService(files: 1)
        for path in ["cert", "key"] {
            try service.machine.write(ModelMachine.first, to: path)
            service.agent.define(path, FileSettings(template: path, command: "reload", check: nil))
        }
        service.render([], as: [], bad: service.paths)
        try service.run(for: 300)
        service.render(["cert"], as: [1])
        try service.run(for: 300)
        service.render(["key"], as: [1])
        let count = service.machine.runs.count
        while service.machine.runs.count < count + 2 { _ = try service.agent.step() }
        service.machine.transientFailures = transientFailures
        try service.run(for: 60)
        #expect(service.agent.isUpToDate("cert") && service.agent.isUpToDate("key"))
    }

    @Test(
        "a file is retried when another that it needs is loaded, and on request",
        arguments: [true, false])
    func lateDependency(isRequested: Bool) throws {
        let service = try ModelService(files: 2)
        service.render([service.paths[0]], as: [1])
        for _ in 0..<1_000 where !service.agent.planner.hasGivenUp(on: service.paths[0]) {
            service.machine.transientFailures = service.machine.runs.count.isMultiple(of: 2) ? 1 : 0
            service.machine.now = try service.agent.step() ?? service.machine.now
        }
        service.machine.transientFailures = 0
        try service.run(for: 300)
        #expect(service.heldPaths == [service.paths[0]])
        if isRequested {
            service.agent.planner.retryAll(at: service.machine.now)
        } else {
            service.render([service.paths[1]], as: [1])
        }
        try service.run(for: 1)
        #expect(service.heldPaths.isEmpty)
    }
}
