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

    /// The watched directories, by their watch descriptors.
    private final class Directories: Sendable {
        let paths: Mutex<[Int32: String]> = Mutex([:])
    }

    private let descriptor: Int32
    private let directories: Directories = Directories()
    /// Accessed only in `init` and `deinit`.
    private nonisolated(unsafe) let source: any DispatchSourceRead

    /// Creates a watcher that signals `wakeups` on every event.
    ///
    /// - Parameter renamed: is called before that, with the new path of each renamed file.
    init(_ wakeups: Wakeups, renamed: @escaping @Sendable (String) -> Void) {
        let descriptor = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
        self.descriptor = descriptor
        // If inotify is unavailable because of the system's limit, polling detects changes a little
        // later.
        source = DispatchSource.makeReadSource(fileDescriptor: max(descriptor, 0), queue: .global())
        source.setEventHandler { [directories] in
            var piece = [UInt8](repeating: 0, count: Self.bufferBytes)
            while case let count = read(descriptor, &piece, piece.count), count > 0 {
                for (watch, name) in Self.renames(in: piece[..<count]) {
                    directories.paths.withLock { $0[watch] }.map { renamed($0 + "/" + name) }
                }
            }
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
        let watch: Int32 = inotify_add_watch(descriptor, directory, Self.events)
        guard watch >= 0 else { return }
        directories.paths.withLock { paths in
            guard paths[watch] != directory else { return }
            paths = paths.filter { $0.value != directory }
            paths[watch] = directory
        }
    }

    /// The other events are discarded, because the consumer rescans anyway.
    private static func renames(in events: ArraySlice<UInt8>) -> [(watch: Int32, name: String)] {
        var found: [(watch: Int32, name: String)] = []
        var rest: ArraySlice<UInt8> = events
        let headBytes: Int = MemoryLayout<inotify_event>.size
        while rest.count >= headBytes {
            let event: inotify_event = rest.withUnsafeBytes {
                $0.loadUnaligned(as: inotify_event.self)
            }
            let name: ArraySlice<UInt8> = rest.dropFirst(headBytes).prefix(Int(event.len))
            if event.mask & UInt32(IN_MOVED_TO) != 0 {
                found.append((event.wd, String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)))
            }
            rest = rest.dropFirst(headBytes + name.count)
        }
        return found
    }
}
