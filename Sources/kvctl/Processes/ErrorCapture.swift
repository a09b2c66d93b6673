import Dispatch
import Glibc
import MartletClientCommand
import Synchronization

/// For `--report-stderr`: a pipe that takes the place of every command's stderr. It passes everything on
/// to kvctl's own, and keeps the last bytes.
enum ErrorCapture {
    private struct Pipe {
        let readEnd: Int32
        let writeEnd: Int32
        var tail: [UInt8] = []
    }

    private static let maxBytes: Int = 2_048
    /// The default capacity of a pipe, so that one read empties it.
    private static let chunkBytes: Int = 64 << 10
    private static let pipe: Mutex<Pipe?> = Mutex(nil)

    /// The stderr for a command.
    static var descriptor: Int32 { pipe.withLock { $0?.writeEnd } ?? STDERR_FILENO }

    static func begin() throws(CommandFailure) {
        var ends: [Int32] = [-1, -1]
        guard Glibc.pipe(&ends) == 0 else {
            throw CommandFailure(
                "--report-stderr needs a pipe: \(String(cString: strerror(errno)))")
        }
        let (readEnd, writeEnd): (Int32, Int32) = (ends[0], ends[1])
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        _ = fcntl(readEnd, F_SETFL, O_NONBLOCK)
        pipe.withLock { $0 = Pipe(readEnd: readEnd, writeEnd: writeEnd) }
        atexit { ErrorCapture.copy() }
        DispatchQueue(label: "stderr of commands").async {
            var waiting = pollfd(fd: readEnd, events: Int16(POLLIN), revents: 0)
            while true { if poll(&waiting, 1, -1) > 0 { copy() } }
        }
    }

    /// The end of what was written since the last call.
    @discardableResult
    static func take() -> String {
        copy()
        return pipe.withLock { pipe in
            defer { pipe?.tail = [] }
            return String(decoding: pipe?.tail ?? [], as: UTF8.self)
        }
    }

    private static func copy() {
        pipe.withLock { pipe in
            guard let readEnd = pipe?.readEnd, var tail = pipe?.tail else { return }
            let chunk = [UInt8](unsafeUninitializedCapacity: chunkBytes) { buffer, count in
                count = max(read(readEnd, buffer.baseAddress, chunkBytes), 0)
            }
            tail += chunk.suffix(maxBytes)
            pipe?.tail = tail.suffix(maxBytes)
            var rest: ArraySlice<UInt8> = chunk[...]
            while !rest.isEmpty {
                let count: Int = rest.withUnsafeBytes {
                    write(STDERR_FILENO, $0.baseAddress, $0.count)
                }
                guard count >= 0 || errno == EINTR else { return }
                rest = rest.dropFirst(max(count, 0))
            }
        }
    }
}
