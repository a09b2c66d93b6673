#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Output whose destination the user names: a file is replaced atomically, a stream is written to.
package final class OutputFile {
    package let destination: FileDestination
    private let name: String
    private let file: AtomicFile?
    /// Negative for a file.
    private let stream: Int32
    /// Whether a reader may already have part of the content, so that the writer cannot start over.
    package private(set) var hasStreamed: Bool = false

    /// Opens the destination. For a named pipe, this waits for a reader.
    package init(_ path: String, isPrivate: Bool = false, newFileMode: mode_t = 0o644)
        throws(FileError)
    {
        destination = try FileDestination(path)
        name = destination == .standardOutput ? "standard output" : path
        switch destination {
        case .file:
            file = try AtomicFile(path, isPrivate: isPrivate, newFileMode: newFileMode)
            stream = -1
        case .standardOutput:
            file = nil
            stream = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)
        case .stream(let target):
            file = nil
            stream = retryingInterrupts {
                open(target.cPath, O_WRONLY | O_APPEND | O_NOCTTY | O_CLOEXEC)
            }
        }
        guard file != nil || stream >= 0 else { throw FileError(.write, name) }
    }

    deinit { if stream >= 0 { close(stream) } }

    package var isTerminal: Bool { isatty(stream) == 1 }

    /// Appends to the content.
    package func write(_ content: [UInt8]) throws(FileError) {
        if let file { return try file.write(content) }
        hasStreamed = true
        try FileBytes.write(content, to: stream, name: name)
    }

    /// The descriptor through which another program appends to the content.
    package func lendDescriptor() -> Int32 {
        hasStreamed = file == nil
        return file?.descriptor ?? stream
    }

    /// Completes the content. `isSynced` also applies to a stream that is redirected to a file.
    package func commit(isSynced: Bool) throws(FileError) {
        if let file { return try file.commit(isSynced: isSynced) }
        // Pipes and devices cannot be synced.
        guard !isSynced || fsync(stream) == 0 || errno == EINVAL || errno == EROFS else {
            throw FileError(.sync, name)
        }
    }
}
