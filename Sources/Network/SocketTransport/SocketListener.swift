import CMartletEpoll
import Glibc
import NIOCore

/// A listening TCP socket that creates a channel for each connection.
///
/// `@unchecked Sendable`: used on its loop only.
package final class SocketListener: EventSource, @unchecked Sendable {
    /// The maximum connections accepted per turn, so that existing connections are served in
    /// between.
    private static let maxAcceptsPerTurn = 16
    /// How long accepting pauses when descriptors or memory run out.
    private static let pause = TimeAmount.seconds(1)

    private let loop: SocketLoop
    private var descriptor: Int32
    private var isListening = false
    private let addHandlers: (SocketChannel) throws -> Void
    private let paused: (IOError) -> Void
    private let rejects: (Int32) -> Bool

    /// Listens on an address. Call it on the loop.
    ///
    /// - Parameters:
    ///   - address: See `ListenAddress`.
    ///   - backlog: The length of the kernel's accept queue. Nil only binds the address, so
    ///     connections are refused.
    ///   - addHandlers: Initializes each connection's channel before it becomes active.
    ///   - rejects: Returns whether to close the connection with this descriptor immediately.
    ///   - paused: Called when accepting pauses for a second because the process or the machine is
    ///     out of descriptors or memory.
    /// - Throws: `IOError` if the address cannot be bound.
    package init(
        address: SocketAddress, backlog: Int32?, loop: SocketLoop,
        addHandlers: @escaping (SocketChannel) throws -> Void,
        rejects: @escaping (Int32) -> Bool = { _ in false },
        paused: @escaping (IOError) -> Void = { _ in }
    ) throws {
        loop.preconditionInEventLoop()
        self.loop = loop
        self.addHandlers = addHandlers
        self.rejects = rejects
        self.paused = paused
        descriptor = try makeSocket(for: address)
        do {
            setSocketOption(descriptor, level: SOL_SOCKET, SO_REUSEADDR, to: 1)
            keepAlive(descriptor)
            guard address.withSockAddr({ bind(descriptor, $0, socklen_t($1)) }) == 0 else {
                throw IOError(errnoCode: errno, reason: "bind \(address.text)")
            }
            guard let backlog else { return }
            guard listen(descriptor, backlog) == 0 else {
                throw IOError(errnoCode: errno, reason: "listen on \(address.text)")
            }
            try loop.add(self, descriptor, EPOLLIN.rawValue)
            isListening = true
        } catch {
            Glibc.close(descriptor)
            descriptor = -1
            throw error
        }
    }

    /// The bound address, including the port that the kernel chose for port 0.
    package var localAddress: SocketAddress? { SocketAddress(nameOf: descriptor, getsockname) }

    /// Stops accepting. Existing connections stay open.
    package func close() {
        guard descriptor >= 0 else { return }
        if isListening { loop.remove(descriptor) }
        Glibc.close(descriptor)
        descriptor = -1
    }

    func loopEnds() { close() }

    func ready(_ events: UInt32) {
        for _ in 0..<Self.maxAcceptsPerTurn where descriptor >= 0 {
            let accepted = accept(descriptor, nil, nil)
            guard accepted >= 0 else { return acceptFailed(errno) }
            guard !rejects(accepted) else {
                Glibc.close(accepted)
                continue
            }
            _ = fcntl(accepted, F_SETFL, O_NONBLOCK)
            _ = fcntl(accepted, F_SETFD, FD_CLOEXEC)
            // A channel that fails to start is closed, so its client detects the failure.
            try? SocketChannel(descriptor: accepted, loop: loop).start(addHandlers)
        }
    }

    private func acceptFailed(_ code: Int32) {
        // Other errors mean that no connection was pending, or that it was already aborted.
        guard code == EMFILE || code == ENFILE || code == ENOBUFS || code == ENOMEM else { return }
        paused(IOError(errnoCode: code, reason: "accept"))
        loop.change(descriptor, 0)
        loop.scheduleTask(in: Self.pause) { [self] in
            if descriptor >= 0 { loop.change(descriptor, EPOLLIN.rawValue) }
        }
    }
}
