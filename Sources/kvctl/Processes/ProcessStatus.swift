import Glibc
import MartletClientCommand

/// What `/proc` says about a process; see proc_pid_stat(5).
struct ProcessStatus {
    let parent: pid_t
    let hasTerminal: Bool

    /// Nil if the process is gone.
    ///
    /// - Parameter process: its ID, or `thread-self`.
    init?(of process: String) {
        // A process chooses its name, which precedes these fields and can contain any character.
        guard let bytes = try? FileIO.read("/proc/\(process)/stat"),
            let endOfName = bytes.lastIndex(of: UInt8(ascii: ")"))
        else { return nil }
        let fields: [Substring] = String(rawBytes: bytes[endOfName...]).split(separator: " ")
        guard fields.count > 5, let parent = pid_t(fields[2]) else { return nil }
        self.parent = parent
        hasTerminal = fields[5] != "0"
    }

    static func parent(of process: pid_t) -> pid_t? { ProcessStatus(of: "\(process)")?.parent }
}
