import Glibc
import KVClient
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// A file that is read in chunks at any offset, because it may be larger than memory.
final class InputFile {
    private static let pieceBytes = 1 << 20

    let name: String
    let byteCount: Int
    let descriptor: Int32
    /// Whether it is a copy of standard input or a pipe, whose writer may have stopped early.
    let isStreamed: Bool

    /// `-` is standard input. A stream is first copied to an unnamed temporary file.
    init(_ path: String) throws(CommandFailure) {
        let isStandardInput: Bool = path == FileDestination.dash
        let name: String = isStandardInput ? "standard input" : path
        let source: Int32 =
            isStandardInput
            ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
            : FileIO.withPath(path.rawBytes) { open($0, O_RDONLY | O_NOCTTY | O_CLOEXEC) }
        var status = stat()
        guard source >= 0, fstat(source, &status) == 0 else {
            throw FileIO.failure("cannot open", name)
        }
        let kind: mode_t = status.st_mode & S_IFMT
        self.name = name
        isStreamed = kind != S_IFREG
        guard kind != S_IFREG else {
            descriptor = source
            byteCount = Int(status.st_size)
            return
        }
        defer { close(source) }
        guard kind == S_IFIFO || kind == S_IFSOCK else {
            throw CommandFailure("cannot read \(name): it is not a regular file or a pipe")
        }
        (descriptor, byteCount) = try Self.copy(source, name: name)
    }

    /// Reads a temporary file that the caller has filled from a stream.
    init(duplicating file: Int32, name: String) throws(CommandFailure) {
        var status: stat = stat()
        guard fstat(file, &status) == 0, case let copy = fcntl(file, F_DUPFD_CLOEXEC, 0), copy >= 0
        else { throw FileIO.failure("cannot open", name) }
        self.name = name
        descriptor = copy
        byteCount = Int(status.st_size)
        isStreamed = true
    }

    private static func copy(_ source: Int32, name: String) throws(CommandFailure) -> (Int32, Int) {
        let copy: Int32 = try ChildProcess.unnamedFile([])
        var byteCount: Int = 0
        do throws(CommandFailure) {
            while case let bytes = try FileIO.readSome(source, name: name), !bytes.isEmpty {
                try FileIO.writeAll(bytes, to: copy, name: "a copy of \(name) in $TMPDIR")
                byteCount += bytes.count
            }
        } catch {
            close(copy)
            throw error
        }
        return (copy, byteCount)
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Reads exactly `byteCount` bytes, and resizes the buffer to match.
    func read(_ offset: Int, _ byteCount: Int, into buffer: inout [UInt8]) throws(CommandFailure) {
        if buffer.count != byteCount { buffer = [UInt8](repeating: 0, count: byteCount) }
        var position = 0
        while position < byteCount {
            // The length is the remaining capacity, so pread cannot overrun the buffer.
            let count = buffer.withUnsafeMutableBytes { bytes in
                pread(
                    descriptor, bytes.baseAddress.map { $0 + position }, byteCount - position,
                    offset + position)
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw FileIO.failure("cannot read", name) }
            guard count > 0 else {
                throw CommandFailure("\(name) was truncated during the read")
            }
            position += count
        }
    }

    /// The first bytes; none if they cannot be read.
    func start(maxBytes: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        return (try? read(0, min(byteCount, maxBytes), into: &bytes)) == nil ? [] : bytes
    }

    /// Passes the first `byteCount` bytes to `body` in chunks.
    func forEachPiece<Failure>(
        of byteCount: Int, _ body: ([UInt8]) throws(Failure) -> Void
    ) throws {
        var piece: [UInt8] = []
        var offset = 0
        while offset < byteCount {
            try read(offset, min(Self.pieceBytes, byteCount - offset), into: &piece)
            try body(piece)
            offset += piece.count
        }
    }
}
