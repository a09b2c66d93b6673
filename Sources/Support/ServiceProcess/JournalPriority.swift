import Glibc
import Logging

/// The syslog priority of a line on standard error, by which `journalctl -p` filters.
package enum JournalPriority: Int, Sendable {
    case critical = 2
    case error, warning, notice, info, debug

    /// The variable alone proves nothing, because a process with redirected output inherits it.
    private static let isJournal: Bool = {
        var status: stat = stat()
        guard let stream = getenv("JOURNAL_STREAM"), fstat(STDERR_FILENO, &status) == 0 else {
            return false
        }
        return String(cString: stream) == "\(status.st_dev):\(status.st_ino)"
    }()

    init(_ level: Logger.Level) {
        switch level {
        case .critical: self = .critical
        case .error: self = .error
        case .warning: self = .warning
        case .notice: self = .notice
        case .info: self = .info
        case .debug, .trace: self = .debug
        }
    }

    /// The start of the line, which journald removes. Empty for any other reader.
    package var prefix: String { Self.isJournal ? "<\(rawValue)>" : "" }
}
