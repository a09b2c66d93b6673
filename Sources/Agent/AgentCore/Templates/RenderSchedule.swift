/// Decides when templates are rendered, and when their pass goes to the deployer. It takes events and
/// the time, and performs no I/O.
struct RenderSchedule {
    typealias Instant = ContinuousClock.Instant

    /// Data that has been requested for the first time.
    enum FirstRead: Hashable {
        case prefix([UInt8])
        case catalog
        /// The local files of the template with this destination.
        case files(String)
    }

    private struct Timing {
        let quietTime: Duration
        let longestWait: Duration
        /// As in consul-template, `wait` applies only after the first rendering.
        var hasRendered: Bool = false
        /// When the first change since the last rendering arrived.
        var dirtySince: Instant?
    }

    /// Changes within this window are batched, such as a transaction's keys or instances that start
    /// together.
    static let batchWindow: Duration = .milliseconds(20)
    /// How long a pass waits for the first read of a prefix or of the catalog.
    static let firstReadWait: Duration = .seconds(5)
    /// How long a pass waits for the files of a new definition to settle.
    static let firstFileWait: Duration = SettlingTimes.standard.usual * 2

    private var templates: [String: Timing] = [:]
    private var due: [String: Instant] = [:]
    private var firstReads: [FirstRead: Instant] = [:]

    // MARK: - Events

    /// Adds or replaces a template, which becomes due.
    mutating func define(
        _ path: String, quietTime: Duration, longestWait: Duration, at now: Instant
    ) {
        templates[path] = Timing(quietTime: quietTime, longestWait: longestWait)
        beginRead(.files(path), at: now)
        dataChanged(of: path, at: now)
    }

    mutating func remove(_ path: String) {
        templates[path] = nil
        due[path] = nil
        endRead(.files(path))
    }

    mutating func dataChanged(of path: String, at now: Instant) {
        guard let timing = templates[path] else { return }
        let since: Instant = timing.dirtySince ?? now
        let quiet: Duration = max(timing.hasRendered ? timing.quietTime : .zero, Self.batchWindow)
        templates[path]?.dirtySince = since
        due[path] = min(now + quiet, since + max(timing.longestWait, quiet))
    }

    mutating func renderAll(at now: Instant) { due = templates.mapValues { _ in now } }

    /// Records a rendering that has produced a file.
    mutating func rendered(_ path: String) {
        templates[path]?.hasRendered = true
        endRead(.files(path))
    }

    mutating func beginRead(_ read: FirstRead, at now: Instant) {
        let isLocal: Bool = if case .files = read { true } else { false }
        firstReads[read] = now + (isLocal ? Self.firstFileWait : Self.firstReadWait)
    }

    mutating func endRead(_ read: FirstRead) { firstReads[read] = nil }

    // MARK: - Decisions

    func isDue(_ path: String) -> Bool { due[path] != nil }

    func hasRendered(_ path: String) -> Bool { templates[path]?.hasRendered == true }

    /// When `takeDue` next has a result.
    var nextDue: Instant? { due.values.min() }

    /// The templates to render now. One change can reach them at slightly different times, so those
    /// that are nearly due join a pass that has begun.
    mutating func takeDue(at now: Instant, isPassOpen: Bool) -> [String] {
        guard isPassOpen || nextDue.map({ $0 <= now }) == true else { return [] }
        let paths: [String] = due.filter { $0.value <= now + Self.batchWindow }.keys.sorted()
        for path in paths {
            due[path] = nil
            templates[path]?.dirtySince = nil
        }
        return paths
    }

    /// Until when the pass stays open; nil if it is complete. At the start, a service's templates
    /// get their data from different watches, and its command must not run before the last of them
    /// is rendered.
    ///
    /// - Parameter isAwaited: whether a template lacks that data.
    func passEnd(after now: Instant, isAwaited: (FirstRead) -> Bool) -> Instant? {
        firstReads.filter { $0.value > now && isAwaited($0.key) }.values.max()
    }
}
