import Glibc
import MartletDataDirectory

/// An append-only file of lines, rotated by size. A full file is renamed to `PATH.1`, the previous
/// `PATH.1` to `PATH.2`, and so on. The oldest file is deleted.
struct RotatedFile {
    /// A failed file operation.
    struct Failure: Error, CustomStringConvertible {
        let description: String

        init(_ call: String, _ path: String) {
            description = "\(call) \(path): \(String(cString: strerror(errno)))"
        }
    }

    let path: String
    /// The file is rotated before an append would take it past this size.
    let maxBytes: Int
    /// The number of rotated files to retain.
    let maxRotatedFiles: Int
    private var descriptor: Int32 = -1
    /// The open file's length after the last `append`. A complete line ends at this offset.
    private var writtenLength: Int = 0

    init(path: String, maxBytes: Int, maxRotatedFiles: Int) {
        self.path = path
        self.maxBytes = maxBytes
        self.maxRotatedFiles = maxRotatedFiles
    }

    /// Appends complete, newline-terminated lines.
    mutating func append(_ lines: [UInt8]) throws(Failure) {
        var byteCount = try open()
        if byteCount > 0, byteCount + lines.count > maxBytes {
            try rotate()
            byteCount = try open()
        }
        // A power failure may have left the last line without a newline.
        let endsWithNewline =
            byteCount == 0 || byteCount == writtenLength || lastBytes(1) == [UInt8(ascii: "\n")]
        var rest = (endsWithNewline ? lines : [UInt8(ascii: "\n")] + lines)[...]
        let length = byteCount + rest.count
        while !rest.isEmpty {
            let written = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
            if written > 0 {
                rest = rest.dropFirst(written)
            } else if errno != EINTR {
                let failure = Failure("write", path)
                // A write to a full disk can succeed in part, which would leave half a line.
                _ = uninterrupted { ftruncate(descriptor, off_t(byteCount)) }
                throw failure
            }
        }
        writtenLength = length
    }

    /// Returns the last bytes written, from `PATH.1` if the current file is still empty.
    mutating func tail(maxBytes: Int) throws(Failure) -> [UInt8] {
        if try open() > 0 { return lastBytes(maxBytes) }
        var full = RotatedFile(path: "\(path).1", maxBytes: 0, maxRotatedFiles: 0)
        guard access(full.path, F_OK) == 0, try full.open() > 0 else { return [] }
        defer { full.close() }
        return full.lastBytes(maxBytes)
    }

    mutating func close() {
        if descriptor >= 0 { _ = Glibc.close(descriptor) }
        descriptor = -1
        writtenLength = 0
    }

    /// Opens the file at `path` and returns its length. The file is reopened if another process has
    /// moved or removed it.
    private mutating func open() throws(Failure) -> Int {
        var opened = stat()
        var atPath = stat()
        if descriptor >= 0, fstat(descriptor, &opened) == 0, stat(path, &atPath) == 0,
            (opened.st_dev, opened.st_ino) == (atPath.st_dev, atPath.st_ino)
        {
            return Int(opened.st_size)
        }
        close()
        let new = uninterrupted { Glibc.open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0o600) }
        guard new >= 0, fstat(new, &opened) == 0 else { throw Failure("open", path) }
        descriptor = new
        return Int(opened.st_size)
    }

    private func lastBytes(_ count: Int) -> [UInt8] {
        var file = stat()
        guard fstat(descriptor, &file) == 0 else { return [] }
        let count = min(count, Int(file.st_size))
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, readCount in
            readCount = max(
                pread(descriptor, buffer.baseAddress, count, file.st_size - off_t(count)), 0)
        }
    }

    private mutating func rotate() throws(Failure) {
        close()
        guard maxRotatedFiles > 0 else {
            guard unlink(path) == 0 else { throw Failure("unlink", path) }
            return
        }
        for number in stride(from: maxRotatedFiles - 1, through: 0, by: -1) {
            let name = number == 0 ? path : "\(path).\(number)"
            guard rename(name, "\(path).\(number + 1)") == 0 || errno == ENOENT else {
                throw Failure("rename", name)
            }
        }
    }
}
