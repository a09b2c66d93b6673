import Dispatch
import Glibc
import Subprocess
import Synchronization
import SystemPackage

/// The pipe for a command's stdout and stderr, of which it keeps the last bytes.
final class CommandOutput: Sendable {
    private static let maxBytes: Int = 4_096
    private static let chunkBytes: Int = 64 << 10
    /// Enough to empty the largest pipe, and a bound for a writer that never pauses.
    private static let maxChunksAtOnce: Int = 17

    let writeEnd: FileDescriptor
    private let readEnd: FileDescriptor
    private let tail: Mutex<[UInt8]> = Mutex([])
    /// Accessed only in `init` and `finish`.
    private nonisolated(unsafe) let source: any DispatchSourceRead

    /// Begins to read. The caller must call `finish`.
    init() throws {
        (readEnd, writeEnd) = try FileDescriptor.pipe()
        _ = fcntl(readEnd.rawValue, F_SETFL, O_NONBLOCK)
        source = DispatchSource.makeReadSource(fileDescriptor: readEnd.rawValue, queue: .global())
        source.setEventHandler { _ = self.readAvailable() }
        source.activate()
    }

    /// Closes the pipe after the command has ended, and returns the output without outer whitespace.
    func finish() async -> String {
        await withCheckedContinuation { continuation in
            source.setCancelHandler { continuation.resume() }
            source.cancel()
        }
        try? writeEnd.close()
        let hasWriters: Bool = readAvailable()
        // A task of its own, because the caller's may be cancelled.
        if hasWriters { await Task { await discardLaterOutput() }.value }
        try? readEnd.close()
        let text: String = tail.withLock { String(decoding: $0, as: UTF8.self) }
        guard let first = text.firstIndex(where: { !$0.isWhitespace }),
            let last = text.lastIndex(where: { !$0.isWhitespace })
        else { return "" }
        return String(text[first...last])
    }

    /// Returns whether a process can still write.
    private func readAvailable() -> Bool {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.chunkBytes) { buffer in
            for _ in 0..<Self.maxChunksAtOnce {
                let count: Int = read(readEnd.rawValue, buffer.baseAddress, buffer.count)
                guard count > 0 else { return count < 0 }
                tail.withLock { bytes in
                    bytes += buffer.prefix(count).suffix(Self.maxBytes)
                    bytes.removeFirst(max(bytes.count - Self.maxBytes, 0))
                }
            }
            return true
        }
    }

    /// A program that the command has left running would get SIGPIPE without a reader. That reader
    /// is a `cat`, which ends with the last writer, because such a program can outlive the agent.
    private func discardLaterOutput() async {
        _ = fcntl(readEnd.rawValue, F_SETFL, 0)
        var options = PlatformOptions()
        options.createSession = true
        // The shell gives a background job /dev/null as its input, unless that is redirected.
        _ = try? await Subprocess.run(
            .path("/bin/sh"), arguments: ["-c", "exec 3<&0; command -p cat <&3 &"],
            workingDirectory: "/", platformOptions: options,
            input: .fileDescriptor(readEnd, closeAfterSpawningProcess: false), output: .discarded)
    }
}
