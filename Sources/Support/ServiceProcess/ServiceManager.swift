import CMartletServiceProcess
import Glibc

/// Notifies systemd of this process's state, for units with `Type=notify` (sd_notify(3)).
package enum ServiceManager {
    /// The environment variable that names systemd's socket.
    package static let socketVariable: String = "NOTIFY_SOCKET"

    /// Sends lines such as `READY=1` to `$NOTIFY_SOCKET`; does nothing if that is not set.
    package static func notify(_ lines: String...) {
        send(Array(lines.map(LogText.escaped).joined(separator: "\n").utf8), descriptors: [])
    }

    /// Sends a message as it is.
    package static func send(_ message: [UInt8], descriptors: [Int32]) {
        guard let name = getenv(socketVariable) else { return }
        martlet_notify_send(name, message, message.count, descriptors, descriptors.count)
    }
}
