/// Plays a case, and judges the promises by the disk, the service and the status alone.
struct CaseRun {
    /// Why a promise is not judged in full.
    enum Excuse: String, CaseIterable {
        case loneKey = "a key without a command changed alone"
        case noCheck = "only a check could find the good files"
        case noUsableFiles = "neither the old nor the new files work"
        case unknownSuccess = "only files whose success the agent never learned work"
        case unknownStarts = "the agent could not count the starts"
    }

    let machine: ModelMachine
    /// The first broken promise.
    private(set) var violation: String?

    private(set) var excuses: Set<Excuse> = []
    /// How many runs of a command were judged for Order.
    private(set) var orderedRuns = 0

    private let scenario: FileCase
    private var agent: ModelAgent
    private var command = "reload"
    private var desired: [String: [UInt8]]
    /// The pass in which each file last changed.
    private var passes: [String: Int] = [:]
    private var passCount = 0
    private var revision: Int64 = 0
    /// Whether a key without a command was rendered alone. Nothing can check or restore that.
    private var hasLoneKey = false
    /// When the agent lost its count of starts, or made quick reloads that had no reason to wait.
    private var uncountedStarts: [ContinuousClock.Instant] = []
    /// The passes with several files that no command has found yet.
    private var unseenPasses: [[String: [UInt8]]] = []
    private var judgedRunCount = 0
    private var hasRenderedBadFiles = false
    private var pathsOnceBad: Set<String> = []

    init(_ scenario: FileCase, isTracing: Bool = false) {
        self.scenario = scenario
        machine = ModelMachine(scenario, command: command, isTracing: isTracing)
        agent = ModelAgent(on: machine)
        desired = machine.disk
        restart()
        run(for: .seconds(1))
        expect(machine.runs.isEmpty, "truth: an upgrade has run a command")

        machine.isCounting = true
        for event in scenario.events {
            machine.note("<\(event)>")
            apply(event)
            switch scenario.gap {
            case .noStep: break
            case .threeSteps: run(for: .seconds(1), maxSteps: 3)
            case .oneSecond: run(for: .seconds(1))
            case .allRetries: run(for: .seconds(250))
            }
        }
        if command == ModelMachine.mistypedCommand { apply(.editedCommand) }
        run(for: .seconds(5))
        machine.isCounting = false
        judgeEnd()
    }

    // MARK: - Events

    private mutating func apply(_ event: FileCase.Event) {
        revision += 1
        let new = [UInt8(revision)]
        /// Completes a pair if its other half has come first.
        func half(_ path: String, other: String) -> [String: [UInt8]] {
            let isSecond = desired[other] != desired[path] && desired[other] != ModelMachine.bad
            return [path: isSecond ? desired[other]! : new]
        }
        switch event {
        case .pair: render(["cert": new, "key": new])
        case .certificate: render(half("cert", other: "key"))
        case .key:
            render(half("key", other: "cert"))
        case .badPair: render(["cert": ModelMachine.bad, "key": new])
        case .badLimits: render(["limits": ModelMachine.bad])
        case .movedDatabase:
            machine.minimums["limits"] = new[0]
            render(["limits": new])
        case .goodLimits: render(["limits": new])
        case .list: render(["list": new])
        case .limitsAndList: render(["limits": new, "list": new])
        case .badLimitsAndList: render(["limits": ModelMachine.bad, "list": new])
        case .missedWrites:
            desired["limits"] = ModelMachine.bad
            hasRenderedBadFiles = true
            pathsOnceBad.insert("limits")
            passes["limits"] = nil
            apply(.listDuringRestart)
        case .pairWithWait:
            render(["cert": new])
            run(for: .seconds(2))
            render(["key": new])
        case .deployment:
            for _ in 1...6 {
                apply(.list)
                uncountedStarts.append(machine.now)
                run(for: .seconds(1))
            }
        case .oneFailure: machine.transientFailures = 1
        case .twoFailures: machine.transientFailures = 2
        case .mistypedCommand, .editedCommand:
            command = event == .editedCommand ? "reload \(revision)" : ModelMachine.mistypedCommand
            uncountedStarts.append(machine.now)
            defineAll()
        case .restart: restart()
        case .listDuringRestart:
            desired["list"] = new
            passCount += 1
            passes["list"] = passCount
            restart()
        }
    }

    private mutating func render(_ files: [String: [UInt8]]) {
        passCount += 1
        let changed = files.filter { desired[$0] != $1 }
        if Array(changed.keys) == ["key"], scenario.layout == .keyWithoutCommand {
            hasLoneKey = true
        }
        for path in changed.keys { passes[path] = passCount }
        desired.merge(files) { $1 }
        if !ModelMachine.isUsable(desired) { hasRenderedBadFiles = true }
        // All bad contents are equal, so a command may find them from an earlier pass.
        let bad = changed.filter { $1 == ModelMachine.bad }.keys
        if changed.count > 1, pathsOnceBad.isDisjoint(with: bad) { unseenPasses.append(changed) }
        pathsOnceBad.formUnion(bad)
        agent.render(files, revisions: [revision], isForced: false)
    }

    private mutating func defineAll() {
        for path in FileCase.paths {
            agent.define(path, scenario.settings(of: path, command: command))
        }
        agent.render(desired, revisions: [], isForced: true)
    }

    private mutating func restart() {
        uncountedStarts.append(machine.now)
        agent.restart()
        defineAll()
    }

    private mutating func run(for duration: Duration, maxSteps: Int = 20_000) {
        let end = machine.now + duration
        for _ in 0..<maxSteps {
            do {
                let next = try agent.step()
                judgeStatus()
                judgeOrder()
                machine.now = min(next ?? end, end)
                if machine.now == end { return }
            } catch {
                machine.note("<kill>")
                judgeOrder()
                restart()
            }
        }
    }

    // MARK: - Promises

    private mutating func expect(_ holds: Bool, _ text: @autoclosure () -> String) {
        if !holds, violation == nil { violation = text() }
    }

    private mutating func judgeStatus() {
        for path in FileCase.paths where agent.isUpToDate(path) {
            expect(machine.disk[path] == desired[path], "truth: \(path) is not on disk")
            guard let own = scenario.settings(of: path, command: command).command else { continue }
            expect(machine.loaded[own]?[path] == desired[path], "truth: \(path) is not loaded")
        }
    }

    private mutating func judgeEnd() {
        run(for: .seconds(500))
        judgeStartLimit()
        // During an outage of the service, the key cannot be told from another program's file.
        let hadOutage = machine.hadOutage || scenario.events.contains(.mistypedCommand)
        if hadOutage, scenario.layout == .keyWithoutCommand { hasLoneKey = true }
        let pair = ["cert", "key"]
        let isPairBad = desired["cert"] != desired["key"]
        if hasLoneKey, isPairBad { return excuse(.loneKey) }

        var bad = Set(isPairBad ? pair : [])
        if desired["limits"] == ModelMachine.bad { bad.insert("limits") }
        // The expiry check rejects a return to the first certificate.
        if scenario.checks == .expiry, desired["cert"] == ModelMachine.first { bad.insert("cert") }
        let badPasses = Set(bad.filter { !agent.isUpToDate($0) }.map { passes[$0] })
        var held = bad.union(FileCase.paths.filter { badPasses.contains(passes[$0]) })
        if !held.isDisjoint(with: pair) { held.formUnion(pair) }
        if [.listWithoutCommand, .listWithOtherCommand].contains(scenario.layout) {
            held.remove("list")
        }
        if hasLoneKey, held.contains("cert") { return excuse(.loneKey) }
        let stuck = FileCase.paths.filter { !agent.isUpToDate($0) }
        for path in stuck { expect(agent.hasFailed(path), "truth: \(path) has no verdict") }

        let oldFilesWork = machine.loaded.contains {
            $0 != ModelMachine.otherCommand && machine.canStart(with: $1)
        }
        // Changes that come far apart are also tried without each other.
        let separable = scenario.gap == .allRetries ? disk(of: held) : [:]
        let newFilesWork = machine.canStart(with: desired.merging(separable) { $1 })
        guard oldFilesWork || newFilesWork else { return excuse(.noUsableFiles) }
        let knownFilesWork = agent.knownSuccesses.contains {
            $0.command != ModelMachine.otherCommand && machine.canStart(with: $0.disk)
        }
        let isUnmoved = machine.minimums.isEmpty
        guard knownFilesWork || newFilesWork || isUnmoved else { return excuse(.unknownSuccess) }
        for path in stuck where !held.contains(path) {
            // Two files are always told apart, and so are any that a check can judge.
            let yields = stuck.count > 2 && !checksFindBadFiles && agent.advisesCheck(path)
            expect(yields, "isolation: \(path) is held back")
            excuse(.noCheck)
        }

        expect(machine.isRunning, "recovery: the service is down")
        expect(machine.canStart(with: machine.disk), "recovery: the service cannot start again")
        let runCount = machine.runs.count
        run(for: .seconds(130))
        expect(machine.runs.count == runCount, "recovery: a running service is still disturbed")

        guard FileCase.paths.allSatisfy(agent.isUpToDate) else { return }
        restart()
        run(for: .seconds(1))
        expect(machine.runs.count == runCount, "truth: a restart has run a command")
    }

    private mutating func excuse(_ excuse: Excuse) { excuses.insert(excuse) }

    /// The first contents of these files, which stand for any that work.
    private func disk(of paths: Set<String>) -> [String: [UInt8]] {
        Dictionary(uniqueKeysWithValues: paths.map { ($0, ModelMachine.first) })
    }

    private var checksFindBadFiles: Bool {
        let hasCommandForKey = scenario.layout != .keyWithoutCommand
        return hasCommandForKey && [.wholeOnAll, .wholeOnCertificate].contains(scenario.checks)
    }

    private mutating func judgeStartLimit() {
        for run in machine.runs where run.isRefused {
            let isUncounted = uncountedStarts.contains {
                (Duration.zero ... .seconds(11)).contains(run.time - $0)
            }
            expect(isUncounted, "recovery: retries exceed the start limit")
            excuse(.unknownStarts)
        }
    }

    /// The first command that finds a file of a pass must find the others too, unless they have
    /// been replaced or may have failed a check.
    private mutating func judgeOrder() {
        let canReject = ![.none, .blind].contains(scenario.checks)
        for run in machine.runs[judgedRunCount...] {
            let isOwn = { [scenario, command] (path: String) in
                scenario.settings(of: path, command: command).command == run.command
            }
            let found = unseenPasses.filter { $0.contains { isOwn($0) && run.disk[$0] == $1 } }
            unseenPasses.removeAll(where: found.contains)
            let mayBeRejected = canReject && (hasRenderedBadFiles || scenario.checks == .expiry)
            // A command does not wait for the files of another that may be busy.
            let isOtherBusy = scenario.layout == .listWithOtherCommand && revision > 1
            for pass in found where !mayBeRejected && !isOtherBusy {
                orderedRuns += 1
                for (path, contents) in pass where desired[path] == contents {
                    expect(run.disk[path] == contents, "order: \(path) is late")
                }
            }
        }
        judgedRunCount = machine.runs.count
    }
}

extension CaseRun {
    struct Summary {
        var count = 0
        var orderedRuns = 0
        var excuses: [Excuse: Int] = [:]
        var failures: [(scenario: FileCase, violation: String)] = []
    }

    /// Runs every `stride`th case.
    static func enumerate(events: Int, withKills: Bool, stride step: Int) -> Summary {
        var summary = Summary()
        for number in stride(from: 0, to: FileCase.count(events: events), by: step) {
            var scenario = FileCase(number: number, events: events)
            let whole = CaseRun(scenario)
            for kill in 0...(withKills ? whole.machine.stepCount : 0) {
                scenario.killStep = kill == 0 ? nil : kill
                let result = kill == 0 ? whole : CaseRun(scenario)
                summary.count += 1
                summary.orderedRuns += result.orderedRuns
                for excuse in result.excuses { summary.excuses[excuse, default: 0] += 1 }
                if let violation = result.violation {
                    summary.failures.append((scenario, violation))
                }
            }
        }
        return summary
    }

    static func describe(_ scenario: FileCase) -> String {
        let trace = CaseRun(scenario, isTracing: true).machine.trace.prefix(70)
        return "\(scenario.layout), checks: \(scenario.checks), restarts: \(scenario.restarts), "
            + "\(scenario.gap), kill: \(scenario.killStep ?? 0), \(scenario.events.map { "\($0)" }): "
            + "\(trace.joined(separator: ", "))"
    }
}
