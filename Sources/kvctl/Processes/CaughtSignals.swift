import CMartletGuard
// Dispatch sources are thread-safe, but not marked `Sendable`. This one is only cancelled here.
@preconcurrency import Dispatch
import Glibc

/// Catches the signals that users, terminals and supervisors send, and reaps child processes.
final class CaughtSignals: Sendable {
    /// The caught signals. SIGHUP stays ignored under `nohup`. systemd's watchdog sends SIGABRT.
    static let numbers = [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGABRT, SIGUSR1, SIGUSR2]

    /// A received signal.
    struct Arrival: Sendable {
        let number: Int32
        /// Whether the terminal sent it, as for Ctrl-C. It then went to all foreground processes.
        let isFromTerminal: Bool
        /// 0 for the kernel, and from outside of kvctl's PID namespace.
        var sender: pid_t = 0
        /// The arrival time on the monotonic clock.
        let nanoseconds: Int64

        /// False for SIGUSR1 and SIGUSR2, which do not request termination.
        var requestsTermination: Bool { number != SIGUSR1 && number != SIGUSR2 }
    }

    /// The signals, in order of arrival.
    let arrivals: AsyncStream<Arrival>

    /// Installs the handlers. A program may create only one instance.
    ///
    /// - Parameter stopSignal: is caught too.
    init(stopSignal: Int32 = SIGTERM) {
        let (stream, continuation) = AsyncStream.makeStream(
            of: Arrival.self, bufferingPolicy: .bufferingNewest(64))
        arrivals = stream
        let caught: [Int32] = Self.numbers + [stopSignal, SIGCHLD]
        let descriptor = martlet_catch_signals(caught, Int32(caught.count))
        precondition(descriptor >= 0, "cannot install signal handlers: \(-descriptor)")
        let source = DispatchSource.makeReadSource(fileDescriptor: descriptor, queue: .global())
        source.setEventHandler {
            while let note = Self.next(descriptor) {
                guard note.number != SIGCHLD else {
                    Children.reap()
                    continue
                }
                // A terminal that is resized asks nobody to stop.
                if note.number == SIGWINCH, note.is_from_terminal != 0 { continue }
                // A terminal that closes signals only the leader of its session.
                let isHangup: Bool = note.number == SIGHUP && getsid(0) == getpid()
                continuation.yield(
                    Arrival(
                        number: note.number,
                        isFromTerminal: note.is_from_terminal != 0 && !isHangup,
                        sender: note.sender, nanoseconds: note.nanoseconds))
            }
        }
        source.resume()
        Children.reap()
        // The stream keeps the source alive.
        continuation.onTermination = { _ in source.cancel() }
    }

    private static func next(_ descriptor: Int32) -> martlet_signal? {
        var note = martlet_signal()
        let size = MemoryLayout<martlet_signal>.size
        // A record is smaller than PIPE_BUF, so it is written and read atomically.
        return read(descriptor, &note, size) == size ? note : nil
    }

    static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
