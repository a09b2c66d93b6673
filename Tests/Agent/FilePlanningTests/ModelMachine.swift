/// A disk, a clock, and a service that remembers which contents it has loaded.
final class ModelMachine {
    struct Kill: Error {}

    static let bad: [UInt8] = [255]
    static let first: [UInt8] = [0]
    static let mistypedCommand = "mistyped"
    static let otherCommand = "other"

    /// One run of a command.
    struct Run {
        let command: String
        let disk: [String: [UInt8]]
        let time: ContinuousClock.Instant
        let hasSucceeded: Bool
        /// Whether systemd's start limit has refused it.
        let isRefused: Bool
    }

    let scenario: FileCase
    var now: ContinuousClock.Instant
    private(set) var disk: [String: [UInt8]]
    /// What the disk held when each command last succeeded.
    private(set) var loaded: [String: [String: [UInt8]]]
    private(set) var isRunning = true
    private(set) var stepCount = 0
    private(set) var runs: [Run] = []
    private(set) var checkCount = 0
    private(set) var trace: [String] = []
    /// Whether the command has failed although the files were usable.
    private(set) var hadOutage = false
    var transientFailures = 0
    /// The command fails until then, whatever the files hold.
    var outageEnd: ContinuousClock.Instant?
    /// The service cannot start with lower values in these files.
    var minimums: [String: UInt8] = [:]
    /// The service cannot start unless these files are equal.
    var matchingPaths: [String] = []
    var isCounting = false
    private var starts: (begin: ContinuousClock.Instant, count: Int)
    private let isTracing: Bool

    init(
        _ scenario: FileCase, command: String, isTracing: Bool, paths: [String] = FileCase.paths
    ) {
        self.scenario = scenario
        self.isTracing = isTracing
        now = .now
        starts = (now - .seconds(60), 0)
        disk = Dictionary(uniqueKeysWithValues: paths.map { ($0, Self.first) })
        loaded = [command: disk, Self.otherCommand: disk]
    }

    static func isUsable(_ files: [String: [UInt8]]) -> Bool {
        files["cert"] == files["key"] && !files.values.contains(bad)
    }

    func canStart(with files: [String: [UInt8]]) -> Bool {
        let isCurrent = minimums.allSatisfy { files[$0]?.first ?? 0 >= $1 }
        let isMatching = matchingPaths.allSatisfy { files[$0] == files[matchingPaths[0]] }
        return Self.isUsable(files) && isCurrent && isMatching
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
        checkCount += 1
        try step()
        switch scenario.checks {
        case .none, .blind: return true
        case .wholeOnAll, .wholeOnCertificate: return Self.isUsable(disk)
        case .staged: return path == "cert" ? contents == disk["key"] : contents != Self.bad
        case .expiry: return contents != Self.first
        }
    }

    func run(_ command: String) throws(Kill) -> Bool {
        let succeeds = command == Self.otherCommand || (command != Self.mistypedCommand && load())
        let isRefused = !succeeds && command != Self.mistypedCommand && starts.count > 5
        runs.append(
            Run(
                command: command, disk: disk, time: now, hasSucceeded: succeeds,
                isRefused: isRefused))
        if succeeds { loaded[command] = disk }
        if !succeeds, Self.isUsable(disk) { hadOutage = true }
        note("\(command) \(succeeds ? "succeeds" : "fails")")
        try step()
        return succeeds
    }

    private func load() -> Bool {
        let succeeds = transientFailures == 0 && outageEnd ?? now <= now && canStart(with: disk)
        transientFailures = max(transientFailures - 1, 0)
        guard scenario.restarts else { return succeeds }
        // As in systemd, the interval begins with a start, and refused starts count.
        if now - starts.begin > .seconds(10) { starts = (now, 0) }
        starts.count += 1
        isRunning = succeeds && starts.count <= 5
        return isRunning
    }
}
