import Dispatch
import Glibc
import Synchronization

/// Wakes a task when inotify reports a change in a directory.
///
/// inotify does not report changes that other machines make on network file systems, so callers
/// must also poll.
final class InotifyWatcher: Sendable {
    private static let events = UInt32(
        IN_CLOSE_WRITE | IN_CREATE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO | IN_DELETE_SELF)
    private static let bufferBytes = 1 << 14

    private let descriptor: Int32
    /// Accessed only in `init` and `deinit`.
    private nonisolated(unsafe) let source: any DispatchSourceRead
    private let directories = Mutex<Set<String>>([])

    /// Creates a watcher that signals `wakeups` on every event.
    init(_ wakeups: Wakeups) {
        let descriptor = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
        self.descriptor = descriptor
        // If inotify is unavailable because of the system's limit, polling detects changes a little
        // later.
        source = DispatchSource.makeReadSource(fileDescriptor: max(descriptor, 0), queue: .global())
        source.setEventHandler {
            // The events are discarded, because the consumer rescans anyway.
            var piece = [UInt8](repeating: 0, count: Self.bufferBytes)
            while read(descriptor, &piece, piece.count) > 0 {}
            wakeups.wake()
        }
        source.setCancelHandler { if descriptor >= 0 { close(descriptor) } }
        if descriptor >= 0 { source.activate() }
    }

    deinit {
        // A dispatch source cannot be released before it is activated.
        if descriptor < 0 { source.activate() }
        source.cancel()
    }

    /// Adds a directory to watch. If it does not exist, the next call tries again.
    func add(_ directory: String) {
        guard descriptor >= 0, !directories.withLock({ $0.contains(directory) }) else { return }
        guard inotify_add_watch(descriptor, directory, Self.events) >= 0 else { return }
        directories.withLock { _ = $0.insert(directory) }
    }
}
