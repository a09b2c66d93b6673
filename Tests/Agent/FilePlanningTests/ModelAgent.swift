import MartletFilePlanning

/// Executes the planner's steps on a `ModelMachine`, as `FileDeployer` does on a real one.
struct ModelAgent {
    private let machine: ModelMachine
    private var records: [String: FileRecord] = [:]
    var planner = FilePlanner()
    private var steps: [(group: FileGroup, step: FileStep)] = []
    /// The successful runs after which the agent has lived to save its records.
    private(set) var knownSuccesses: [ModelMachine.Run] = []
    private var unsavedSuccess: ModelMachine.Run?

    init(on machine: ModelMachine) { self.machine = machine }

    /// Loses everything but the records.
    mutating func restart() {
        planner = FilePlanner()
        steps = []
        unsavedSuccess = nil
    }

    mutating func define(_ path: String, _ settings: FileSettings) {
        if planner.manages(path) { return planner.define(path, settings) }
        planner.adopt(path, settings, onDisk: read(path), record: records[path])
    }

    mutating func remove(_ path: String) { planner.remove(path) }

    mutating func render(_ files: [String: [UInt8]], revisions: Set<Int64>, isForced: Bool) {
        planner.render(
            files.mapValues { RenderedFile($0, revisions: revisions, isForced: isForced) },
            at: machine.now)
    }

    func isUpToDate(_ path: String) -> Bool { planner[path]?.condition == .upToDate }

    func hasFailed(_ path: String) -> Bool {
        if case .failed = planner[path]?.condition { true } else { false }
    }

    func advisesCheck(_ path: String) -> Bool { planner.needsCheck(toIsolate: path) }

    /// Executes all steps that are due within this time.
    mutating func run(for duration: Duration) throws(ModelMachine.Kill) {
        let end = machine.now + duration
        while machine.now < end { machine.now = min(try step() ?? end, end) }
    }

    /// Executes at most one step, and returns when to go on; nil if there is nothing to do.
    mutating func step() throws(ModelMachine.Kill) -> ContinuousClock.Instant? {
        let work = planner.next(at: machine.now)
        steps += work.steps
        let changed = planner.takeRecords()
        records.merge(changed) { $1 }
        if let run = unsavedSuccess.take() { knownSuccesses.append(run) }
        if !changed.isEmpty { try machine.step() }
        // The latest step goes first, so that one group runs as far ahead of the others as it may.
        guard let (group, step) = steps.popLast() else { return work.wakeTime }
        let result = try execute(step)
        if case (.run, .succeeded) = (step, result) { unsavedSuccess = machine.runs.last }
        planner.finish(group, result, at: machine.now)
        return machine.now
    }

    private func read(_ path: String) -> FileContents {
        machine.disk[path].map(FileContents.bytes) ?? .missing
    }

    private func execute(_ step: FileStep) throws(ModelMachine.Kill) -> FileStep.Result {
        switch step {
        case .read(let path): return .read(read(path))
        case .install(let path, let contents):
            if machine.disk[path] == contents { break }
            if planner[path]?.settings.check == .staged, try !machine.check(path, contents) {
                return .failed("rejected")
            }
            try machine.write(contents, to: path)
        case .check(let path):
            if try !machine.check(path, machine.disk[path]) { return .failed("rejected") }
        case .restore(let path, .bytes(let contents)): try machine.write(contents, to: path)
        case .restore(let path, .missing): try machine.write(nil, to: path)
        case .run(let command):
            if try !machine.run(command) { return .failed("exit code 1") }
        }
        return .succeeded
    }
}
