import NIOCore

/// The connections of one event loop that flood it with messages. One of them is read per turn, so
/// that their number does not add to the latency of other clients. Belongs to that loop.
public final class ReadRotation {
    /// After a read with this many messages, a connection waits for its turn.
    let floodMessages: Int
    private var waiting: CircularBuffer<() -> Void> = CircularBuffer()

    /// An empty rotation.
    public init(floodMessages: Int = 512) { self.floodMessages = floodMessages }

    func join(on loop: any EventLoop, resume: @escaping () -> Void) {
        waiting.append(resume)
        if waiting.count == 1 { scheduleTurn(on: loop) }
    }

    /// A timer rather than a task, so that the loop serves its sockets in between.
    private func scheduleTurn(on loop: any EventLoop) {
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(1)) { [self] in
            let resume: () -> Void = waiting.removeFirst()
            if !waiting.isEmpty { scheduleTurn(on: loop) }
            resume()
        }
    }
}
