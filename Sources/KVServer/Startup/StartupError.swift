import MartletDurableLog
import MartletReplica

/// A fatal startup error, with its cause and remedy.
struct StartupError: Error, CustomStringConvertible {
    var cause: String
    var remedy: String
    var exitStatus = ExitStatus.failed

    init(_ cause: String, remedy: String) {
        self.cause = cause
        self.remedy = remedy
    }

    /// Returns the error for an invalid setting.
    static func settings(_ cause: String, remedy: String) -> StartupError {
        var error = StartupError(cause, remedy: remedy)
        error.exitStatus = .invalidSettings
        return error
    }

    /// Returns the error for a data directory that is corrupt or belongs to another member.
    static func directory(_ cause: String, remedy: String) -> StartupError {
        var error = StartupError(cause, remedy: remedy)
        error.exitStatus = .unusableDirectory
        return error
    }

    var description: String { "\(cause); \(remedy)" }
}

/// The process's exit status. A supervisor should not restart it after the last two, which only an
/// operator can fix.
enum ExitStatus: Int32 {
    /// After SIGTERM or SIGINT, or when the member was removed from the cluster.
    case done = 0
    /// The member failed to start or to keep running. A restart may help.
    case failed = 1
    /// `EX_USAGE` of sysexits.h.
    case invalidSettings = 64
    /// `EX_DATAERR` of sysexits.h.
    case unusableDirectory = 65

    /// Creates the exit status for a failure that stops a running member.
    init(_ failure: ReplicaFailure) {
        self =
            switch failure {
            case .diverged, .staleDirectory: .unusableDirectory
            case .log(let error):
                if case .disk = error { .failed } else { .unusableDirectory }
            case .unreadableEntry: .failed
            }
    }
}
