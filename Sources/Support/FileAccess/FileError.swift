#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// A failed file operation.
package struct FileError: Error, Equatable, CustomStringConvertible {
    /// The step that failed.
    package enum Operation: Sendable {
        case open, read, write, sync, rename
        /// The file was replaced, but the change may not survive a power loss.
        case syncDirectory
    }

    package let operation: Operation
    package let path: String
    /// The `errno` value.
    package let code: Int32
    private var explanation: String?

    init(_ operation: Operation, _ path: String, code: Int32 = errno) {
        self.operation = operation
        self.path = path
        self.code = code
    }

    /// A destination that must not be written.
    init(_ path: String, because explanation: String) {
        self.init(.write, path, code: EINVAL)
        self.explanation = explanation
    }

    /// Whether the file exceeded the reader's limit.
    package var isTooLarge: Bool { operation == .read && code == EFBIG }

    /// The cause; usually the system's description of `code`.
    package var reason: String { explanation ?? String(cString: strerror(code)) }

    package var description: String {
        let verb =
            switch operation {
            case .open: "open"
            case .read: "read"
            case .write, .rename: "write"
            case .sync, .syncDirectory: "sync"
            }
        return "cannot \(verb) \(path): \(reason)"
    }
}
