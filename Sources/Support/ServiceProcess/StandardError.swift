import Dispatch
import Glibc
import Synchronization

/// Writes to standard error without waiting for its reader, which may have stopped reading.
///
/// A file is written directly, so that a crash loses no line. A pipe, socket or terminal is written
/// by another thread: making it nonblocking would affect every process that shares it.
package enum StandardError {
    private static let maxQueuedBytes: Int = 1 << 20
    private static let backlog: Mutex<(bytes: Int, droppedLines: Int)> = Mutex((0, 0))
    private static let writes = DispatchGroup()

    /// Nil if standard error is a file.
    private static let queue: DispatchQueue? = {
        var status: stat = stat()
        if fstat(STDERR_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFREG { return nil }
        atexit { StandardError.flush() }
        return DispatchQueue(label: "stderr")
    }()

    /// Writes a line, or drops it if the queue is full.
    ///
    /// - Parameter report: Returns the line that reports a number of dropped lines.
    package static func write(
        _ line: String, reportingDropped report: (@Sendable (Int) -> String)? = nil
    ) {
        guard let queue else { return writeNow(line) }
        let fits: Bool = backlog.withLock {
            let fits: Bool = $0.bytes < maxQueuedBytes
            if fits { $0.bytes += line.utf8.count } else { $0.droppedLines += 1 }
            return fits
        }
        guard fits else { return }
        queue.async(group: writes) {
            writeNow(line)
            let dropped: Int = backlog.withLock {
                $0.bytes -= line.utf8.count
                return $0.bytes < maxQueuedBytes / 2 ? exchange(&$0.droppedLines, with: 0) : 0
            }
            if dropped > 0, let report { writeNow(report(dropped)) }
        }
    }

    /// Waits up to a second for the queued lines. `exit` calls this.
    package static func flush() { _ = writes.wait(timeout: .now() + .seconds(1)) }

    /// Drops a line that cannot be written, because there is nowhere to report the error.
    private static func writeNow(_ line: String) {
        var rest: ArraySlice<UInt8> = ArraySlice((line + "\n").utf8)
        while !rest.isEmpty {
            let written: Int = rest.withUnsafeBytes {
                Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count)
            }
            if written > 0 {
                rest = rest.dropFirst(written)
            } else if written == 0 || errno != EINTR {
                return
            }
        }
    }
}
