import Glibc
import MartletFileAccess
import MartletSettings
import MartletTextDecoding

/// File access for commands, with errors as `CommandFailure`.
package enum FileIO {
    /// The input limit. No value can be larger.
    package static let maximumBytes = 1 << 30

    package static func read(_ path: String) throws(CommandFailure) -> [UInt8] {
        do { return try FileBytes.read(path, maxBytes: maximumBytes) } catch {
            throw failure(error)
        }
    }

    package static func read(_ path: [UInt8]) throws(CommandFailure) -> [UInt8] {
        try read(String(rawBytes: path))
    }

    package static func readAll(_ descriptor: Int32, name: String) throws(CommandFailure) -> [UInt8]
    {
        do { return try FileBytes.read(descriptor, name: name, maxBytes: maximumBytes) } catch {
            throw failure(error)
        }
    }

    /// Blocks until input is available and returns it. Returns no bytes at the end of the input.
    package static func readSome(_ descriptor: Int32, name: String) throws(CommandFailure)
        -> [UInt8]
    {
        do { return try FileBytes.readChunk(descriptor, name: name) } catch { throw failure(error) }
    }

    /// Values may be secrets, so other users get no access to new paths. The group does, which lets a
    /// program read them as another user.
    package static let newFileMode: mode_t = 0o640
    package static let newDirectoryMode: mode_t = 0o750

    /// Replaces a file atomically.
    package static func write(_ content: [UInt8], to path: String) throws(CommandFailure) {
        do throws(FileError) {
            let file = try AtomicFile(path, newFileMode: newFileMode)
            try file.write(content)
            try file.commit(isSynced: false)
        } catch {
            throw failure(error)
        }
    }

    /// Like `write`, for a destination that may also be a pipe, a device or `-`.
    package static func output(_ content: [UInt8], to path: String, isSynced: Bool = false)
        throws(CommandFailure)
    {
        do throws(FileError) {
            let file = try OutputFile(path, newFileMode: newFileMode)
            try file.write(content)
            try file.commit(isSynced: isSynced)
        } catch {
            throw failure(error)
        }
    }

    /// Rejects `-` where a directory is to be written.
    package static func checkDirectoryName(_ path: String) throws(CommandFailure) {
        guard path == FileDestination.dash else { return }
        throw .usage("a directory cannot be written to standard output; name one, such as ./-")
    }

    package static func writeAll(
        _ content: [UInt8], to descriptor: Int32, name: String
    ) throws(CommandFailure) {
        do { try FileBytes.write(content, to: descriptor, name: name) } catch {
            throw failure(error)
        }
    }

    package static func failure(_ error: FileError) -> CommandFailure {
        CommandFailure(
            error.isTooLarge ? "\(error.path) is larger than \(maximumBytes) bytes" : "\(error)")
    }

    /// The absolute path without symbolic links; nil if it names no file.
    package static func realPath(_ path: [UInt8]) -> [UInt8]? {
        guard let real = withPath(path, { realpath($0, nil) }) else { return nil }
        defer { free(real) }
        return String(rawCString: real).rawBytes
    }

    /// Passes a path to `body` as a C string.
    package static func withPath<Result>(
        _ path: [UInt8], _ body: (UnsafePointer<CChar>) -> Result
    ) -> Result {
        (path + [0]).withUnsafeBytes { buffer in
            guard let start = buffer.assumingMemoryBound(to: CChar.self).baseAddress else {
                preconditionFailure("a null-terminated path is never empty")
            }
            return body(start)
        }
    }

    package static func failure(_ action: String, _ path: String) -> CommandFailure {
        CommandFailure("\(action) \(path): \(String(cString: strerror(errno)))")
    }
}
