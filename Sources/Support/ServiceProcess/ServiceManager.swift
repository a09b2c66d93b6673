import Glibc

/// Notifies systemd of this process's state, for units with `Type=notify` (sd_notify(3)).
package enum ServiceManager {
    /// Sends lines such as `READY=1` to `$NOTIFY_SOCKET`; does nothing if that is not set.
    package static func notify(_ lines: String...) {
        guard let name = getenv("NOTIFY_SOCKET") else { return }
        var path = Array(String(cString: name).utf8)
        var address = sockaddr_un()
        // An abstract socket's name begins with a NUL byte, which the variable writes as `@`.
        if path.first == UInt8(ascii: "@") { path[0] = 0 }
        guard !path.isEmpty, path.count < MemoryLayout.size(ofValue: address.sun_path) else {
            return
        }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let length = MemoryLayout.offset(of: \sockaddr_un.sun_path).map { $0 + path.count } ?? 0

        let type = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let descriptor = socket(AF_UNIX, type, 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        let message = Array(lines.map(LogText.escaped).joined(separator: "\n").utf8)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                while sendto(
                    descriptor, message, message.count, Int32(MSG_NOSIGNAL), generic,
                    socklen_t(length)) < 0, errno == EINTR
                {}
            }
        }
    }
}
