import NIOCore
import Synchronization

/// All sockets of a client, including those that are being dialed or drained.
final class OpenChannels: Sendable {
    /// Nil after `closeAll`.
    private let channels: Mutex<[ObjectIdentifier: any Channel]?> = Mutex([:])

    /// Tracks a channel until it closes. Throws after `closeAll`.
    func add(_ channel: any Channel) throws(KVClientError) {
        let id = ObjectIdentifier(channel)
        let isAdded = channels.withLock { channels in
            channels?[id] = channel
            return channels != nil
        }
        guard isAdded else { throw .clientShutDown }
        channel.closeFuture.whenComplete { _ in self.channels.withLock { $0?[id] = nil } }
    }

    func closeAll() async {
        let open = (channels.withLock { $0.take() } ?? [:]).values
        for channel in open { channel.close(promise: nil) }
        for channel in open { try? await channel.closeFuture.get() }
    }
}
