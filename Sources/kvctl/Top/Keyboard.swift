// Dispatch sources are thread-safe, but not marked `Sendable`. This one is only cancelled here.
@preconcurrency import Dispatch
import Glibc

/// Reads keys from the terminal as they are pressed, without echo.
struct Keyboard {
    private static let maxWaitingKeys: Int = 64

    let keys: AsyncStream<UInt8>
    private let original: termios

    /// Nil unless standard input is a terminal with this process in the foreground.
    init?() {
        var settings = termios()
        guard tcgetpgrp(STDIN_FILENO) == getpgrp(), tcgetattr(STDIN_FILENO, &settings) == 0 else {
            return nil
        }
        original = settings
        settings.c_lflag &= ~tcflag_t(ECHO | ICANON)
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
        keys = AsyncStream(bufferingPolicy: .bufferingNewest(Self.maxWaitingKeys)) { continuation in
            let source = DispatchSource.makeReadSource(
                fileDescriptor: STDIN_FILENO, queue: .global())
            source.setEventHandler {
                var key: UInt8 = 0
                guard read(STDIN_FILENO, &key, 1) == 1 else { return continuation.finish() }
                continuation.yield(key)
            }
            continuation.onTermination = { _ in source.cancel() }
            source.resume()
        }
    }

    func restore() {
        var settings: termios = original
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
    }
}
