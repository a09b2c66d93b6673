import NIOCore

/// The process's exit code, which the main thread waits for and any component can set.
final class ExitCode: Sendable {
    /// A pseudo exit code that makes the process re-execute itself.
    static let restart: Int32 = -1

    private let promise: EventLoopPromise<Int32>

    init(loop: EventLoop) { promise = loop.makePromise() }

    /// Sets the code. Only the first call has an effect.
    func set(_ code: Int32) { promise.succeed(code) }

    /// Blocks until the code is set or `limit` has passed, and returns whether it is set.
    func isSet(within limit: TimeAmount) -> Bool {
        let loop: any EventLoop = promise.futureResult.eventLoop
        let outcome: EventLoopPromise<Bool> = loop.makePromise()
        promise.futureResult.whenSuccess { _ in outcome.succeed(true) }
        loop.scheduleTask(in: limit) { outcome.succeed(false) }
        return (try? outcome.futureResult.wait()) ?? false
    }

    /// Blocks until the code is set, and returns it.
    func wait() -> Int32 { (try? promise.futureResult.wait()) ?? 1 }
}
