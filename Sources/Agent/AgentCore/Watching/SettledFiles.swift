import Glibc
import MartletFileAccess
import Synchronization

/// What a definition or a template needs from the local file system.
enum LocalInput: Hashable, Sendable {
    case definition(String)
    case contents(String)
    /// Whether a file or a directory exists.
    case existence(String)

    var path: String {
        switch self {
        case .definition(let path), .contents(let path), .existence(let path): path
        }
    }

    var isDefinition: Bool { if case .definition = self { true } else { false } }
}

/// How long a file must stay unchanged before the agent uses it.
struct SettlingTimes: Sendable {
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
/// A rename puts a whole file in place, so a file that is replaced that way need not stop changing.
///
/// The owner calls `refresh` when a file may have changed, and at `nextRefresh`.
final class SettledFiles: Sendable {
    private enum State: Equatable {
        case missing
        case present
        case written(FileStamp)
    }

    private struct PendingEdit {
        let begin: ContinuousClock.Instant
        /// When the file will have been unchanged for long enough.
        let end: ContinuousClock.Instant
        /// Whether a rename has put the observed file in place.
        let isWhole: Bool
    }

    private struct Entry {
        var observed: State
        /// Nil once `observed` is in use.
        var change: PendingEdit?
        /// Nil until the file has settled once.
        var exists: Bool?
        var file: LocalFile?
    }

    /// The files of a larger deploy wait for the usual time.
    private static let maxRenames: Int = 1_024

    private let times: SettlingTimes
    private let now: @Sendable () -> ContinuousClock.Instant
    private let read: @Sendable (LocalInput) -> LocalFile
    private let entries: Mutex<[LocalInput: Entry]> = Mutex([:])
    /// The files as they were directly after the latest renames.
    private let renamed: Mutex<[FileStamp]> = Mutex([])

    init(
        _ times: SettlingTimes, now: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        read: @escaping @Sendable (LocalInput) -> LocalFile = { LocalFile($0) }
    ) {
        self.times = times
        self.now = now
        self.read = read
    }

    // MARK: - Reading

    /// The latest contents that have settled; nil if there are none yet.
    func file(_ input: LocalInput) -> LocalFile? {
        // It is read every time, because a file of /proc changes without a new stamp.
        use(input) { entry in if entry.change == nil { load(input, &entry) } }.file
    }

    /// Whether the path existed when it last settled; nil if it has not settled yet.
    func exists(_ path: String) -> Bool? { use(.existence(path)) { _ in }.exists }

    /// Whether a part of the file may be missing.
    func isBeingWritten(_ input: LocalInput) -> Bool { change(of: input)?.isWhole == false }

    func isChanging(_ input: LocalInput) -> Bool { change(of: input) != nil }

    /// Whether it has been changing for longer than one write explains.
    func keepsChanging(_ input: LocalInput) -> Bool {
        change(of: input).map { now() - $0.begin > times.longest } ?? false
    }

    /// Whether it has settled as a missing file.
    func isGone(_ input: LocalInput) -> Bool {
        entries.withLock { $0[input]?.exists == false && $0[input]?.change == nil }
    }

    private func change(of input: LocalInput) -> PendingEdit? {
        entries.withLock { $0[input]?.change }
    }

    /// A file that is new to this reader, and has long been unchanged, settles at once.
    private func use(_ input: LocalInput, _ body: (inout Entry) -> Void) -> Entry {
        entries.withLock { entries in
            var entry: Entry = observe(input, entries[input])
            if entries[input] == nil, let end = entry.change?.end, end <= now() { settle(&entry) }
            body(&entry)
            entries[input] = entry
            return entry
        }
    }

    /// Keeps the earlier contents if the file changes during the read.
    private func load(_ input: LocalInput, _ entry: inout Entry) {
        let file: LocalFile = read(input)
        entry = observe(input, entry)
        if entry.change == nil { entry.file = file }
    }

    // MARK: - Changes

    func noteRename(to path: String) {
        let stamp = FileStamp(path)
        renamed.withLock { $0 = $0.suffix(Self.maxRenames - 1) + [stamp] }
    }

    /// Forgets all other inputs, and returns those that have changed and then settled.
    func refresh(_ inputs: Set<LocalInput>) -> Set<LocalInput> {
        entries.withLock { entries in
            entries = entries.filter { inputs.contains($0.key) }
            // Taken first, so that each file is still unchanged at a later time than this.
            let start: ContinuousClock.Instant = now()
            for input in inputs { entries[input] = observe(input, entries[input]) }
            guard let next = nextRefresh(entries), next <= start else { return [] }
            var settled: Set<LocalInput> = []
            for (input, var entry) in entries {
                guard let change = entry.change, change.end <= start else { continue }
                settle(&entry)
                // The next rename may come before the reader does.
                if change.isWhole { load(input, &entry) }
                entries[input] = entry
                settled.insert(input)
            }
            return settled
        }
    }

    var nextRefresh: ContinuousClock.Instant? { entries.withLock { nextRefresh($0) } }

    /// The files of one deploy settle together, but a busy file delays the others only briefly.
    private func nextRefresh(_ entries: [LocalInput: Entry]) -> ContinuousClock.Instant? {
        let ends: [ContinuousClock.Instant] = entries.values.compactMap(\.change?.end)
        guard let first = ends.min(), let last = ends.max() else { return nil }
        return min(last, first + times.usual)
    }

    private func settle(_ entry: inout Entry) {
        entry.change = nil
        entry.exists = entry.observed != .missing
    }

    private func observe(_ input: LocalInput, _ known: Entry?) -> Entry {
        let state: State = Self.state(of: input)
        var entry: Entry = known ?? Entry(observed: state)
        let isNews: Bool = state != known?.observed
        guard isNews || entry.change?.isWhole == false else { return entry }
        entry.observed = state
        let begin: ContinuousClock.Instant = known?.change?.begin ?? now()
        if case .written(let stamp) = state, renamed.withLock({ $0.contains(stamp) }) {
            // A service may be moving to another definition, whose rename is still to come.
            let end = now() + (input.isDefinition ? times.usual : .zero)
            entry.change = PendingEdit(
                begin: begin, end: min(known?.change?.end ?? end, end), isWhole: true)
        } else if isNews {
            var remaining: Duration = Self.isEmpty(input, state) ? times.whileEmpty : times.usual
            if known == nil { remaining -= min(Self.age(of: input, state) ?? remaining, remaining) }
            entry.change = PendingEdit(begin: begin, end: now() + remaining, isWhole: false)
        }
        return entry
    }

    // MARK: - The file system

    private static func state(of input: LocalInput) -> State {
        switch input {
        case .existence(let path): return access(path, F_OK) == 0 ? .present : .missing
        case .definition(let path), .contents(let path):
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
