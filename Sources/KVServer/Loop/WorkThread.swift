import Glibc
import NIOCore
import NIOPosix

/// A thread that runs closures in order on its own state.
///
/// It is built on an event loop, because a Foundation thread would add 7 MB of libraries to every
/// member's memory.
///
/// `@unchecked Sendable`: the state is created, changed and finished only on the thread.
final class WorkThread<State>: @unchecked Sendable {
    /// A unit of work, which receives the thread's state.
    typealias Work = @Sendable (inout State) -> Void

    private let group: MultiThreadedEventLoopGroup
    private let loop: any EventLoop
    private var state: State?
    private let finish: @Sendable (inout State) -> Void

    /// Starts the thread. `makeState` creates its state, and `finish` receives the state at the
    /// end.
    ///
    /// - Parameter niceness: What the thread adds to the process's `nice` value, from 0 to 19.
    init(
        niceness: Int32 = 0,
        makeState: @escaping @Sendable () -> State,
        finish: @escaping @Sendable (inout State) -> Void = { _ in }
    ) {
        self.finish = finish
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        loop = group.next()
        loop.execute {
            // On Linux, this affects only the calling thread. It is best effort.
            if niceness > 0 { _ = nice(niceness) }
            self.state = makeState()
        }
    }

    func submit(_ work: @escaping Work) {
        loop.execute { self.perform(work) }
    }

    /// Submits work whose result another thread awaits. The thread must not be closed yet.
    func result<Value: Sendable>(of work: @escaping @Sendable (inout State) -> Value)
        -> EventLoopFuture<Value>
    {
        loop.submit { work(&self.state!) }
    }

    private func perform(_ work: Work) {
        guard state != nil else { return }
        work(&state!)
    }

    /// Stops the thread after all submitted work is done.
    func close() {
        loop.execute { [self] in
            perform(finish)
            state = nil
            group.shutdownGracefully { _ in }
        }
    }
}
