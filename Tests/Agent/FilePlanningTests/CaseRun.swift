/// Plays a case, and judges the four promises by the disk, the service and the status alone.
struct CaseRun {
    let machine: ModelMachine
    /// The first broken promise.
    private(set) var violation: String?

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
        case .goodLimits: render(["limits": new])
        case .list: render(["list": new])
        case .limitsAndList: render(["limits": new, "list": new])
        case .badLimitsAndList: render(["limits": ModelMachine.bad, "list": new])
        case .missedWrites:
            desired["limits"] = ModelMachine.bad
            passes["limits"] = nil
            apply(.listDuringRestart)
        case .pairWithWait:
            render(["cert": new])
            run(for: .seconds(2))
            render(["key": new])
        case .deployment:
            for _ in 1...6 {
                apply(.list)
                run(for: .seconds(1))
            }
        case .oneFailure: machine.transientFailures = 1
        case .twoFailures: machine.transientFailures = 2
        case .mistypedCommand, .editedCommand:
            command = event == .editedCommand ? "reload \(revision)" : ModelMachine.mistypedCommand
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
        agent.render(files, revisions: [revision], isForced: false)
    }

    private mutating func defineAll() {
        for path in FileCase.paths {
            agent.define(path, scenario.settings(of: path, command: command))
        }
        agent.render(desired, revisions: [], isForced: true)
    }

    private mutating func restart() {
        agent.restart()
        defineAll()
    }

    private mutating func run(for duration: Duration, maxSteps: Int = 20_000) {
        let end = machine.now + duration
        for _ in 0..<maxSteps {
            do {
                let next = try agent.step()
                judgeStatus()
                machine.now = min(next ?? end, end)
                if machine.now == end { return }
            } catch {
                machine.note("<kill>")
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
        judgeOrder()
        // During an outage of the service, the key cannot be told from another program's file.
        let hadOutage = machine.hadOutage || scenario.events.contains(.mistypedCommand)
        if hadOutage, scenario.layout == .keyWithoutCommand { hasLoneKey = true }
        let pair = ["cert", "key"]
        let isPairBad = desired["cert"] != desired["key"]
        if hasLoneKey, isPairBad { return }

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
        if hasLoneKey, held.contains("cert") { return }
        for path in FileCase.paths {
            expect(agent.isUpToDate(path) || held.contains(path), "isolation: \(path) is held back")
            expect(agent.isUpToDate(path) || agent.hasFailed(path), "truth: \(path) has no verdict")
        }

        expect(machine.isRunning, "recovery: the service is down")
        expect(ModelMachine.isUsable(machine.disk), "recovery: the service cannot start again")
        let forgetsStarts: Set<FileCase.Event> = [
            .restart, .listDuringRestart, .missedWrites, .editedCommand, .mistypedCommand,
        ]
        if scenario.killStep == nil, forgetsStarts.isDisjoint(with: scenario.events),
            !scenario.events.contains(.deployment)
        {
            expect(machine.refusedStarts == 0, "recovery: retries exceed the start limit")
        }
        let runCount = machine.runs.count
        run(for: .seconds(130))
        expect(machine.runs.count == runCount, "recovery: a running service is still disturbed")

        guard FileCase.paths.allSatisfy(agent.isUpToDate) else { return }
        restart()
        run(for: .seconds(1))
        expect(machine.runs.count == runCount, "truth: a restart has run a command")
    }

    /// If files only ever change together, no command finds them different.
    private mutating func judgeOrder() {
        guard scenario.killStep == nil else { return }
        let events = Set(scenario.events)
        var harmless: Set<FileCase.Event> = [.pair, .goodLimits, .editedCommand]
        // A rollback first tries whether a file without a command can stay.
        if scenario.layout != .keyWithoutCommand { harmless.formUnion([.oneFailure, .badLimits]) }
        if events.isSubset(of: harmless) {
            expect(machine.runs.allSatisfy { $0["cert"] == $0["key"] }, "order: half of a pair")
        }
        if events.isSubset(of: [.limitsAndList, .pair]), scenario.gap != .threeSteps {
            expect(machine.runs.allSatisfy { $0["limits"] == $0["list"] }, "order: half of a pass")
        }
    }
}

extension CaseRun {
    /// Runs every `stride`th case, and returns the number of runs and the cases that fail.
    static func enumerate(events: Int, withKills: Bool, stride step: Int)
        -> (count: Int, failures: [(scenario: FileCase, violation: String)])
    {
        var count = 0
        var failures: [(FileCase, String)] = []
        for number in stride(from: 0, to: FileCase.count(events: events), by: step) {
            var scenario = FileCase(number: number, events: events)
            let whole = CaseRun(scenario)
            for kill in 0...(withKills ? whole.machine.stepCount : 0) {
                scenario.killStep = kill == 0 ? nil : kill
                count += 1
                let result = kill == 0 ? whole : CaseRun(scenario)
                if let violation = result.violation { failures.append((scenario, violation)) }
            }
        }
        return (count, failures)
    }

    static func describe(_ scenario: FileCase) -> String {
        let trace = CaseRun(scenario, isTracing: true).machine.trace.prefix(70)
        return "\(scenario.layout), checks: \(scenario.checks), restarts: \(scenario.restarts), "
            + "\(scenario.gap), kill: \(scenario.killStep ?? 0): \(trace.joined(separator: ", "))"
    }
}
