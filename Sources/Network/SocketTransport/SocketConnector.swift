import CMartletEpoll
import Dispatch
import Glibc
import NIOCore

/// The reason why a connection could not be established.
package struct ConnectError: Error, CustomStringConvertible {
    /// The error for each address of the host, in order of failure; empty if the host has no
    /// address.
    package var failures: [(address: SocketAddress, error: any Error)]
    /// The name resolution error; nil if the name resolved.
    package var resolution: String?

    /// Whether the host is reachable but refused the connection at every usable address.
    package var isRefusal: Bool {
        // A name may also have addresses of a family that this machine cannot use.
        let codes = failures.map { ($0.error as? IOError)?.errnoCode }
            .filter { ![EAFNOSUPPORT, EADDRNOTAVAIL, ENETUNREACH].contains($0) }
        return !codes.isEmpty && codes.allSatisfy { $0 == ECONNREFUSED }
    }

    package var description: String {
        if let resolution { return resolution }
        return failures.map { "\($0.address): \($0.error)" }.joined(separator: "; ")
    }
}

/// Connects to a host. Attempts to its addresses start a quarter of a second apart and run
/// concurrently, and the first connection wins (RFC 8305).
///
/// `@unchecked Sendable`: used on its loop only. The resolver thread hops back to the loop.
package final class SocketConnector: @unchecked Sendable {
    private static let attemptDelay = TimeAmount.milliseconds(250)

    private let loop: SocketLoop
    let promise: EventLoopPromise<SocketChannel>
    private let timeout: TimeAmount
    private let ackTimeout: TimeAmount
    private let addHandlers: (SocketChannel) throws -> Void
    private var addresses: ArraySlice<SocketAddress> = []
    private var failures: [(address: SocketAddress, error: any Error)] = []
    private var attempts: [Attempt] = []
    private var nextAttempt: Scheduled<Void>?

    /// Connects to a host. Call it on the loop, where the future also completes.
    ///
    /// - Parameters:
    ///   - host: An IP address or a host name.
    ///   - timeout: The connection timeout for each address.
    ///   - ackTimeout: How long sent bytes may stay unacknowledged before the kernel closes the
    ///     connection (`TCP_USER_TIMEOUT`).
    ///   - addHandlers: Initializes the channel before it becomes active.
    /// - Returns: A future for the channel, which fails with a `ConnectError`.
    package static func connect(
        host: String, port: Int, timeout: TimeAmount, ackTimeout: TimeAmount, loop: SocketLoop,
        addHandlers: @escaping (SocketChannel) throws -> Void
    ) -> EventLoopFuture<SocketChannel> {
        loop.preconditionInEventLoop()
        let connector = SocketConnector(
            timeout: timeout, ackTimeout: ackTimeout, loop: loop, addHandlers: addHandlers)
        if let address = try? SocketAddress(ipAddress: host, port: port) {
            connector.attempt([address])
        } else {
            // Resolution may block for seconds, so it runs on another thread.
            DispatchQueue.global().async {
                let resolved = resolve(host, port: port)
                loop.execute { connector.resolved(resolved) }
            }
        }
        return connector.promise.futureResult
    }

    /// Creates an idle connector. Call `attempt` next.
    init(
        timeout: TimeAmount, ackTimeout: TimeAmount, loop: SocketLoop,
        addHandlers: @escaping (SocketChannel) throws -> Void
    ) {
        self.loop = loop
        self.timeout = timeout
        self.ackTimeout = ackTimeout
        self.addHandlers = addHandlers
        promise = loop.makePromise()
    }

    private func resolved(_ result: Result<[SocketAddress], ConnectError>) {
        switch result {
        case .success(let addresses): attempt(addresses[...])
        case .failure(let error): promise.fail(error)
        }
    }

    func attempt(_ addresses: ArraySlice<SocketAddress>) {
        self.addresses = addresses
        startNextAttempt()
    }

    private func startNextAttempt() {
        nextAttempt?.cancel()
        nextAttempt = nil
        while let address = addresses.popFirst() {
            do {
                attempts.append(try begin(address))
            } catch {
                failures.append((address, error))
                continue
            }
            guard !addresses.isEmpty else { return }
            nextAttempt = loop.scheduleTask(in: Self.attemptDelay) { self.startNextAttempt() }
            return
        }
        if attempts.isEmpty { promise.fail(ConnectError(failures: failures)) }
    }

    private func begin(_ address: SocketAddress) throws -> Attempt {
        let descriptor = try makeSocket(for: address)
        let attempt = Attempt(address, descriptor: descriptor, connector: self)
        setSocketOption(
            descriptor, level: Int32(IPPROTO_TCP), TCP_USER_TIMEOUT,
            to: Int32(clamping: ackTimeout.nanoseconds / 1_000_000))
        do {
            guard
                address.withSockAddr({ Glibc.connect(descriptor, $0, socklen_t($1)) }) == 0
                    || errno == EINPROGRESS
            else { throw IOError(errnoCode: errno, reason: "connect") }
            try loop.add(attempt, descriptor, EPOLLOUT.rawValue)
        } catch {
            Glibc.close(descriptor)
            throw error
        }
        attempt.limit = loop.scheduleTask(in: timeout) { [self] in
            finish(attempt, error: ChannelError.connectTimeout(timeout))
        }
        return attempt
    }

    private func finish(_ attempt: Attempt, error: (any Error)?) {
        unregister(attempt)
        do {
            if let error {
                Glibc.close(attempt.descriptor)
                throw error
            }
            let channel = SocketChannel(descriptor: attempt.descriptor, loop: loop)
            try channel.start(addHandlers)
            cancelAttempts()
            promise.succeed(channel)
        } catch {
            failures.append((attempt.address, error))
            startNextAttempt()
        }
    }

    private func unregister(_ attempt: Attempt) {
        attempt.limit?.cancel()
        attempt.limit = nil
        loop.remove(attempt.descriptor)
        attempts.removeAll { $0 === attempt }
    }

    private func cancelAttempts() {
        nextAttempt?.cancel()
        nextAttempt = nil
        for attempt in attempts {
            unregister(attempt)
            Glibc.close(attempt.descriptor)
        }
    }

    /// A connection attempt to one address.
    private final class Attempt: EventSource, @unchecked Sendable {
        let address: SocketAddress
        let descriptor: Int32
        var limit: Scheduled<Void>?
        private let connector: SocketConnector

        init(_ address: SocketAddress, descriptor: Int32, connector: SocketConnector) {
            self.address = address
            self.descriptor = descriptor
            self.connector = connector
        }

        func ready(_ events: UInt32) {
            connector.finish(self, error: takeError(of: descriptor, reason: "connect"))
        }

        func loopEnds() {
            connector.cancelAttempts()
            connector.promise.fail(ChannelError.ioOnClosedChannel)
        }
    }
}
