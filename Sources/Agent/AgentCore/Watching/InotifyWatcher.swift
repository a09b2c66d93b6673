import Dispatch
import Glibc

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

    /// Watches a directory if it exists. Call it before each scan, because a deploy may have
    /// replaced the directory.
    func add(_ directory: String) {
        if descriptor >= 0 { inotify_add_watch(descriptor, directory, Self.events) }
    }
}
