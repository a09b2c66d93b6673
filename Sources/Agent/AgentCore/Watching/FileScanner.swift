import Synchronization

/// Watches the directories of one kind of definition, and the files that those definitions use. All
/// of them settle together, because a template may not suit its earlier definition.
///
/// It uses inotify, and also polls to cover network file systems and directories that are created
/// or mounted later.
final class FileScanner: Sendable {
    /// Is told of the files that have changed and settled, after each scan and its definitions.
    typealias Observer = @Sendable (Set<LocalInput>) async -> Void

    private struct State {
        var inputs: Set<LocalInput> = []
        var observer: Observer?
        /// The numbers of scans that have begun, and that have been delivered.
        var scans: (begun: Int, ended: Int) = (0, 0)
    }

    private static let pollInterval: Duration = .seconds(5)
    /// A scan looks at all files, and a busy directory would otherwise cause one for each write.
    private static let minScanInterval: Duration = .milliseconds(100)

    let files: SettledFiles = SettledFiles(.standard)
    private let wakeups: Wakeups = Wakeups()
    private let state: Mutex<State> = Mutex(State())

    func observe(_ observer: @escaping Observer) { state.withLock { $0.observer = observer } }

    /// Replaces the files that are watched besides the definitions.
    func watch(_ inputs: Set<LocalInput>) {
        if state.withLock({ exchange(&$0.inputs, with: inputs) }) != inputs { wakeups.wake() }
        // Its reader may be the first to find that a file is being written.
        files.nextRefresh.map(wakeups.wake(at:))
    }

    /// Returns once a scan that has begun after this call has been delivered.
    func scan() async {
        let awaited: Int = state.withLock { $0.scans.begun + 1 }
        wakeups.wake()
        while state.withLock({ $0.scans.ended < awaited }) {
            guard (try? await Task.sleep(for: Self.minScanInterval / 10)) != nil else { return }
        }
    }

    /// Delivers each directory's files at the start and after each change, until the task is
    /// cancelled.
    func run(
        _ directories: Set<DefinitionDirectory>,
        deliver: @Sendable (DefinitionDirectory, DirectoryState.Files) async -> Void
    ) async {
        let notices = InotifyWatcher(wakeups) { [files] in files.noteRename(to: $0) }
        var states: [DirectoryState] = directories.map(DirectoryState.init)
        wakeups.wake()
        for await _ in wakeups {
            let (used, observer): (Set<LocalInput>, Observer?) = state.withLock { state in
                state.scans.begun += 1
                return (state.inputs, state.observer)
            }
            for directory in Set(used.map { PathName.directory(of: $0.path) }) {
                notices.add(PathName.clean(directory))
            }
            let definitions: [LocalInput] = states.indices.flatMap {
                states[$0].list(visit: notices.add)
            }
            let settled: Set<LocalInput> = files.refresh(used.union(definitions))
            for index in states.indices {
                guard let news = states[index].news(after: settled, in: files) else { continue }
                await deliver(states[index].directory, news)
            }
            await observer?(settled.filter { !$0.isDefinition })
            state.withLock { $0.scans.ended += 1 }
            wakeups.wake(
                at: min(files.nextRefresh ?? .now + Self.pollInterval, .now + Self.pollInterval))
            try? await Task.sleep(for: Self.minScanInterval)
        }
    }
}
