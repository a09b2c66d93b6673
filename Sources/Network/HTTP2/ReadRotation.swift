import NIOCore

/// A queue of the connections that flood an event loop with messages. One of them is read per turn,
/// so that their number does not add to the latency of other clients. Use it only on that loop.
public final class ReadRotation {
    /// After a read with this many messages, a connection waits for its turn.
    let floodMessages: Int
    private var waiting: CircularBuffer<() -> Void> = CircularBuffer()

    /// Creates a rotation for connections that deliver at least `floodMessages` messages in one
    /// read.
    public init(floodMessages: Int = 512) { self.floodMessages = floodMessages }

    func join(on loop: any EventLoop, resume: @escaping () -> Void) {
        waiting.append(resume)
        if waiting.count == 1 { scheduleTurn(on: loop) }
    }

    /// Schedules the next turn. It uses a timer, so that the loop polls its sockets between turns.
    private func scheduleTurn(on loop: any EventLoop) {
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(1)) { [self] in
            let resume: () -> Void = waiting.removeFirst()
            if !waiting.isEmpty { scheduleTurn(on: loop) }
            resume()
        }
    }
}
