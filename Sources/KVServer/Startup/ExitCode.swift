import NIOCore

/// The code the process will end with, once somebody has decided it.
final class ExitCode: Sendable {
    /// Instead of exiting, the process starts anew.
    static let restart: Int32 = -1

    private let promise: EventLoopPromise<Int32>

    init(loop: EventLoop) { promise = loop.makePromise() }

    /// Decides; later decisions change nothing.
    func set(_ code: Int32) { promise.succeed(code) }

    /// Blocks until it is decided, but at most this long. Returns whether it is.
    func isDecided(within limit: TimeAmount) -> Bool {
        let loop: any EventLoop = promise.futureResult.eventLoop
        let outcome: EventLoopPromise<Bool> = loop.makePromise()
        promise.futureResult.whenSuccess { _ in outcome.succeed(true) }
        loop.scheduleTask(in: limit) { outcome.succeed(false) }
        return (try? outcome.futureResult.wait()) ?? false
    }

    /// Blocks until it is decided.
    func wait() -> Int32 { (try? promise.futureResult.wait()) ?? 1 }
}
