import Glibc
import NIOCore

/// Sets a socket option, and ignores the error if the kernel does not support it.
func setSocketOption(_ descriptor: Int32, level: Int32, _ name: Int32, to value: Int32) {
    var value = value
    setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size))
}

/// Enables TCP keepalive to detect a vanished peer: the kernel probes after 30 s of silence, and
/// closes the connection after three unanswered probes, 10 s apart. Accepted connections inherit
/// this from the listening socket (tcp(7)).
func keepAlive(_ descriptor: Int32) {
    setSocketOption(descriptor, level: SOL_SOCKET, SO_KEEPALIVE, to: 1)
    setSocketOption(descriptor, level: Int32(IPPROTO_TCP), TCP_KEEPIDLE, to: 30)
    setSocketOption(descriptor, level: Int32(IPPROTO_TCP), TCP_KEEPINTVL, to: 10)
    setSocketOption(descriptor, level: Int32(IPPROTO_TCP), TCP_KEEPCNT, to: 3)
}

/// Returns and clears the socket's pending error, if any.
func takeError(of descriptor: Int32, reason: String) -> IOError? {
    var code: Int32 = 0
    var size = socklen_t(MemoryLayout<Int32>.size)
    getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size)
    return code == 0 ? nil : IOError(errnoCode: code, reason: reason)
}
