import Glibc
import MartletFileAccess
import MartletSecureTransport

/// What a definition or a template needs from the local file system.
enum LocalInput: Hashable, Sendable {
    case contents(String)
    /// Whether a file or a directory exists.
    case existence(String)

    var path: String {
        switch self {
        case .contents(let path), .existence(let path): path
        }
    }
}

/// How long a file must stay unchanged before the agent uses it.
struct SettlingTimes {
    static let standard = SettlingTimes(usual: .milliseconds(500), whileEmpty: .seconds(3))
    /// For output that no service loads.
    static let immediate = SettlingTimes(usual: .zero, whileEmpty: .zero)

    let usual: Duration
    /// `generate > file` leaves the file empty until the program has its result.
    let whileEmpty: Duration

    /// By then, a file that was written once has settled.
    var longest: Duration { whileEmpty + usual }
}

/// Reads local files only once they have stopped changing, and keeps their last contents meanwhile.
///
/// `cp` truncates a file before it writes, and `git checkout` removes it first. A reader that comes
/// in between would load an empty site, or deregister a service.
///
/// The owner calls `refresh` when a file may have changed, and at `nextRefresh`.
final class SettledFiles<Contents> {
    private enum State: Equatable {
        case missing
        case present
        case written(FileStamp)
    }

    private struct Change {
        let begin: ContinuousClock.Instant
        /// When the file will have been unchanged for long enough.
        let end: ContinuousClock.Instant
    }

    private struct Entry {
        var observed: State
        /// Nil once `observed` is in use.
        var change: Change?
        /// Nil until the file has settled once.
        var exists: Bool?
        var contents: Contents?
    }

    let times: SettlingTimes
    private let now: () -> ContinuousClock.Instant
    private let read: (String) -> Contents
    private var entries: [LocalInput: Entry] = [:]

    init(
        _ times: SettlingTimes, now: @escaping () -> ContinuousClock.Instant = { .now },
        read: @escaping (String) -> Contents
    ) {
        self.times = times
        self.now = now
        self.read = read
    }

    // MARK: - Reading

    /// The latest contents that have settled; nil if there are none yet.
    func contents(of path: String) -> Contents? {
        let input: LocalInput = .contents(path)
        if prepareToUse(input) {
            // It is read every time, because a file of /proc changes without a new stamp.
            let contents: Contents = read(path)
            observe(input)
            if !isChanging(input) { entries[input]?.contents = contents }
        }
        return entries[input]?.contents
    }

    /// Whether the path existed when it last settled; nil if it has not settled yet.
    func exists(_ path: String) -> Bool? {
        _ = prepareToUse(.existence(path))
        return entries[.existence(path)]?.exists
    }

    func isChanging(_ input: LocalInput) -> Bool { entries[input]?.change != nil }

    /// Whether it has been changing for longer than one write explains.
    func keepsChanging(_ input: LocalInput) -> Bool {
        entries[input]?.change.map { now() - $0.begin > times.longest } ?? false
    }

    /// Whether it has settled as a missing file.
    func isGone(_ input: LocalInput) -> Bool {
        entries[input]?.exists == false && !isChanging(input)
    }

    /// Returns whether the file can be used as it is now.
    private func prepareToUse(_ input: LocalInput) -> Bool {
        let isNew: Bool = entries[input] == nil
        observe(input)
        if isNew, let end = entries[input]?.change?.end, end <= now() { settle(input) }
        return !isChanging(input)
    }

    // MARK: - Changes

    /// Forgets all other inputs, and returns those that have changed and then settled.
    func refresh(_ inputs: Set<LocalInput>) -> Set<LocalInput> {
        entries = entries.filter { inputs.contains($0.key) }
        // Taken first, so that each file is still unchanged at a later time than this.
        let start: ContinuousClock.Instant = now()
        for input in inputs { observe(input) }
        guard let next = nextRefresh, next <= start else { return [] }
        let settled: Set<LocalInput> = inputs.filter { input in
            entries[input]?.change.map { $0.end <= start } ?? false
        }
        for input in settled { settle(input) }
        return settled
    }

    /// The files of one deploy settle together, but a busy file delays the others only briefly.
    var nextRefresh: ContinuousClock.Instant? {
        let ends: [ContinuousClock.Instant] = entries.values.compactMap(\.change?.end)
        guard let first = ends.min(), let last = ends.max() else { return nil }
        return min(last, first + times.usual)
    }

    private func settle(_ input: LocalInput) {
        guard var entry = entries[input] else { return }
        entry.change = nil
        entry.exists = entry.observed != .missing
        entries[input] = entry
    }

    private func observe(_ input: LocalInput) {
        let state: State = Self.state(of: input)
        let known: Entry? = entries[input]
        guard state != known?.observed else { return }
        var remaining: Duration = Self.isEmpty(input, state) ? times.whileEmpty : times.usual
        if known == nil { remaining -= min(Self.age(of: input, state) ?? remaining, remaining) }
        var entry: Entry = known ?? Entry(observed: state)
        entry.observed = state
        entry.change = Change(begin: known?.change?.begin ?? now(), end: now() + remaining)
        entries[input] = entry
    }

    // MARK: - The file system

    private static func state(of input: LocalInput) -> State {
        switch input {
        case .existence(let path): return access(path, F_OK) == 0 ? .present : .missing
        case .contents(let path):
            let stamp = FileStamp(path)
            return stamp == .missing ? .missing : .written(stamp)
        }
    }

    /// The size would not tell: that of a file of /proc is 0.
    private static func isEmpty(_ input: LocalInput, _ state: State) -> Bool {
        guard case .written = state else { return false }
        return (try? FileBytes.read(input.path, maxBytes: 0)) != nil
    }

    /// The time since the last write, which spares a start the wait; nil if there is no write to
    /// wait for. Later changes are timed by observation, because a file server has its own clock.
    private static func age(of input: LocalInput, _ state: State) -> Duration? {
        var file = stat()
        guard case .written = state, stat(input.path, &file) == 0 else { return nil }
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return max(Duration(time) - Duration(file.st_ctim), .zero)
    }
}
