import KVCore
import NIOCore

/// The sockets that are receiving a large JSON message. One is read per turn of the event loop,
/// because converting dozens of them at once would delay heartbeats and disk completions.
final class UploadTurns {
    private var waiting: FairQueue<() -> Void> = FairQueue()

    func join(as client: ClientID, on loop: any EventLoop, read: @escaping () -> Void) {
        if waiting.isEmpty { scheduleTurn(on: loop) }
        waiting.append(read, for: client)
    }

    /// It uses a timer, so that the loop polls its sockets between turns.
    private func scheduleTurn(on loop: any EventLoop) {
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(1)) { [self] in
            let read: (() -> Void)? = waiting.popFirst()
            if !waiting.isEmpty { scheduleTurn(on: loop) }
            read?()
        }
    }
}
