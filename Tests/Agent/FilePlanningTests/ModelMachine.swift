/// A disk, a clock, and a service that remembers which contents it has loaded.
final class ModelMachine {
    struct Kill: Error {}

    static let bad: [UInt8] = [255]
    static let first: [UInt8] = [0]
    static let mistypedCommand = "mistyped"
    static let otherCommand = "other"

    let scenario: FileCase
    var now: ContinuousClock.Instant
    private(set) var disk: [String: [UInt8]]
    /// What the disk held when each command last succeeded.
    private(set) var loaded: [String: [String: [UInt8]]]
    private(set) var isRunning = true
    private(set) var stepCount = 0
    /// The files that each run of a command has found.
    private(set) var runs: [[String: [UInt8]]] = []
    private(set) var refusedStarts = 0
    private(set) var trace: [String] = []
    /// Whether the command has failed although the files were usable.
    private(set) var hadOutage = false
    var transientFailures = 0
    var isCounting = false
    private var starts: (begin: ContinuousClock.Instant, count: Int)
    private let isTracing: Bool

    init(_ scenario: FileCase, command: String, isTracing: Bool) {
        self.scenario = scenario
        self.isTracing = isTracing
        now = .now
        starts = (now - .seconds(60), 0)
        disk = Dictionary(uniqueKeysWithValues: FileCase.paths.map { ($0, Self.first) })
        loaded = [command: disk, Self.otherCommand: disk]
    }

    static func isUsable(_ files: [String: [UInt8]]) -> Bool {
        files["cert"] == files["key"] && !files.values.contains(bad)
    }

    func note(_ text: @autoclosure () -> String) {
        if isTracing { trace.append(text()) }
    }

    /// Follows each effect of the agent, and kills it if the case says so.
    func step() throws(Kill) {
        now += .milliseconds(1)
        guard isCounting else { return }
        stepCount += 1
        if stepCount == scenario.killStep { throw Kill() }
    }

    func write(_ contents: [UInt8]?, to path: String) throws(Kill) {
        if disk[path] != contents { note("\(path)=\(contents ?? [])") }
        disk[path] = contents
        try step()
    }

    func check(_ path: String, _ contents: [UInt8]?) throws(Kill) -> Bool {
        try step()
        switch scenario.checks {
        case .none, .blind: return true
        case .wholeOnAll, .wholeOnCertificate: return Self.isUsable(disk)
        case .staged: return path == "cert" ? contents == disk["key"] : contents != Self.bad
        case .expiry: return contents != Self.first
        }
    }

    func run(_ command: String) throws(Kill) -> Bool {
        runs.append(disk)
        let succeeds = command == Self.otherCommand || (command != Self.mistypedCommand && load())
        if succeeds { loaded[command] = disk }
        if !succeeds, Self.isUsable(disk) { hadOutage = true }
        note("\(command) \(succeeds ? "succeeds" : "fails")")
        try step()
        return succeeds
    }

    private func load() -> Bool {
        let succeeds = transientFailures == 0 && Self.isUsable(disk)
        transientFailures = max(transientFailures - 1, 0)
        guard scenario.restarts else { return succeeds }
        // As in systemd, the interval begins with a start, and refused starts count.
        if now - starts.begin > .seconds(10) { starts = (now, 0) }
        starts.count += 1
        if starts.count > 5 { refusedStarts += 1 }
        isRunning = succeeds && starts.count <= 5
        return isRunning
    }
}
