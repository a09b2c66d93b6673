import CMartletEpoll
import Glibc
import NIOCore

/// Runs a callback on a loop when the kernel or another thread signals an eventfd (`man 2
/// eventfd`).
///
/// `@unchecked Sendable`: used on its loop only.
package final class EventSignal: EventSource, @unchecked Sendable {
    private let descriptor: Int32
    private let loop: SocketLoop
    private let raised: () -> Void
    private var isClosed = false

    /// Takes ownership of a non-blocking eventfd. Call it on the loop.
    ///
    /// - Parameter raised: Called on the loop after the eventfd was signalled. Several signals may
    ///   be coalesced into one call.
    /// - Throws: `IOError` if the descriptor cannot be registered. The caller then still owns it.
    package init(descriptor: Int32, loop: SocketLoop, raised: @escaping () -> Void) throws {
        loop.preconditionInEventLoop()
        self.descriptor = descriptor
        self.loop = loop
        self.raised = raised
        try loop.add(self, descriptor, EPOLLIN.rawValue)
    }

    func ready(_ events: UInt32) {
        var count: eventfd_t = 0
        eventfd_read(descriptor, &count)
        raised()
    }

    /// Unregisters and closes the eventfd.
    package func close() {
        guard !isClosed else { return }
        isClosed = true
        loop.remove(descriptor)
        Glibc.close(descriptor)
    }

    func loopEnds() { close() }
}
