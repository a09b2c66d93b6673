import NIOCore
import Synchronization

/// A streaming call, which carries messages in both directions until both sides have closed.
///
/// Any task may use it, but only one may receive at a time. Unread messages apply backpressure to
/// the server through flow control. Releasing the last reference cancels the call.
public final class GRPCClientStream: Sendable, AsyncSequence {
    /// An encoded response message.
    public typealias Element = [UInt8]
    /// The error that ends a failed call.
    public typealias Failure = GRPCCallError

    let id: UInt64
    let mailbox: Mailbox
    private let handler: NIOLoopBound<GRPCClientHandler>
    private let eventLoop: any EventLoop

    init(
        id: UInt64, mailbox: Mailbox, handler: NIOLoopBound<GRPCClientHandler>,
        eventLoop: any EventLoop
    ) {
        self.id = id
        self.mailbox = mailbox
        self.handler = handler
        self.eventLoop = eventLoop
    }

    deinit {
        cancel()
    }

    /// Sends a message. It suspends while too many bytes are already queued.
    public func send(_ message: [UInt8]) async throws(GRPCCallError) {
        try await mailbox.reserve(message.count)
        eventLoop.execute { [handler, id] in handler.value.send(id, message) }
    }

    /// Half-closes the stream, which signals that no more messages will be sent.
    public func finishSending() {
        eventLoop.execute { [handler, id] in handler.value.finishSending(id) }
    }

    /// Returns the next message, or nil once the call has ended with status OK.
    public func receive() async throws(GRPCCallError) -> [UInt8]? {
        let next = await withTaskCancellationHandler {
            await mailbox.next()
        } onCancel: {
            cancel()
        }
        switch next {
        case .message(let message, let consumedBytes):
            if consumedBytes > 0 {
                eventLoop.execute { [handler, id] in
                    handler.value.consume(id, bytes: consumedBytes)
                }
            }
            return message
        case .end: return nil
        case .failure(let error): throw error
        }
    }

    /// Cancels the call. A pending `receive` throws with code `canceled`.
    public func cancel() {
        eventLoop.execute { [handler, id] in
            handler.value.abandon(id, GRPCStatus(.canceled, "the call was cancelled"))
        }
    }

    /// Returns an iterator over the response messages.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(stream: self)
    }

    /// An iterator over a stream's response messages.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let stream: GRPCClientStream

        /// Returns the next message, or nil once the call has ended with status OK.
        public mutating func next() async throws(GRPCCallError) -> [UInt8]? {
            try await stream.receive()
        }

        /// Returns the next message, or nil once the call has ended with status OK.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(GRPCCallError) -> [UInt8]? {
            try await stream.receive()
        }
    }
}

extension GRPCClientStream {
    /// The state shared between the event loop and the tasks that send and receive.
    final class Mailbox: Sendable {
        /// The result of a `receive`.
        enum Next: Sendable {
            /// A message, and the flow-control credit to return now.
            case message([UInt8], consumedBytes: Int)
            case end
            case failure(GRPCCallError)
        }

        private struct State {
            var inbox = CircularBuffer<[UInt8]>()
            var receiver: CheckedContinuation<Next, Never>?
            var consumedBytes = 0
            /// The bytes passed to `send` that have not reached the event loop yet.
            var reservedBytes = 0
            var unsentBytes = 0
            var senders: [CheckedContinuation<Void, Never>] = []
            var outcome: ClientCore.Outcome?
        }

        private let state = Mutex(State())
        private let maximumUnsentBytes: Int
        /// Flow-control credit is returned in batches of this size. It is a quarter of the window,
        /// so that withheld credit never prevents a window update.
        private let creditBytes: Int

        init(limits: HTTP2Limits) {
            maximumUnsentBytes = limits.drainedBytes
            creditBytes = limits.streamReceiveWindowBytes / 4
        }

        // MARK: Called by tasks

        /// Waits until another message may be sent, and reserves its bytes.
        func reserve(_ bytes: Int) async throws(GRPCCallError) {
            while true {
                if try tryReserve(bytes) { return }
                await withCheckedContinuation { continuation in
                    let resumesNow = state.withLock { state in
                        let mayGoOn = state.outcome != nil || hasCapacity(state)
                        if !mayGoOn { state.senders.append(continuation) }
                        return mayGoOn
                    }
                    if resumesNow { continuation.resume() }
                }
            }
        }

        private func hasCapacity(_ state: borrowing State) -> Bool {
            state.reservedBytes + state.unsentBytes <= maximumUnsentBytes
        }

        private func tryReserve(_ bytes: Int) throws(GRPCCallError) -> Bool {
            let (isReserved, error) = state.withLock { state -> (Bool, GRPCCallError?) in
                if let outcome = state.outcome { return (false, Self.sendError(outcome)) }
                guard hasCapacity(state) else { return (false, nil) }
                state.reservedBytes += bytes
                return (true, nil)
            }
            if let error { throw error }
            return isReserved
        }

        private static func sendError(_ outcome: ClientCore.Outcome) -> GRPCCallError {
            switch outcome {
            case .responded(let status, let trailers):
                GRPCCallError(reach: .answered, status: status, trailers: trailers)
            case .failed(let error): error
            }
        }

        /// Waits for the next message or the end of the call.
        func next() async -> Next {
            await withCheckedContinuation { continuation in
                let ready = state.withLock { state -> Next? in
                    precondition(state.receiver == nil, "two tasks receive from one stream")
                    if let next = take(&state) { return next }
                    state.receiver = continuation
                    return nil
                }
                if let ready { continuation.resume(returning: ready) }
            }
        }

        private func take(_ state: inout State) -> Next? {
            if let message = state.inbox.popFirst() {
                state.consumedBytes += message.count + HTTP2Constant.messagePrefixBytes
                var credit = 0
                if state.consumedBytes >= creditBytes {
                    credit = state.consumedBytes
                    state.consumedBytes = 0
                }
                return .message(message, consumedBytes: credit)
            }
            switch state.outcome {
            case nil: return nil
            case .responded(let status, let trailers)?:
                guard status.code != .ok else { return .end }
                return .failure(
                    GRPCCallError(reach: .answered, status: status, trailers: trailers))
            case .failed(let error)?: return .failure(error)
            }
        }

        // MARK: Called by the event loop

        func receive(_ message: [UInt8]) {
            deliver { $0.inbox.append(message) }
        }

        func finish(_ outcome: ClientCore.Outcome) {
            deliver { $0.outcome = outcome }
            resumeSenders()
        }

        private func deliver(_ change: (inout State) -> Void) {
            let resumption = state.withLock {
                state -> (CheckedContinuation<Next, Never>, Next)? in
                change(&state)
                guard let receiver = state.receiver, let next = take(&state) else {
                    return nil
                }
                state.receiver = nil
                return (receiver, next)
            }
            if let (receiver, next) = resumption { receiver.resume(returning: next) }
        }

        /// Releases `count` reserved bytes that have reached the event loop, and records the
        /// stream's backlog.
        func sent(_ count: Int, unsentBytes: Int) {
            state.withLock { state in
                state.reservedBytes -= count
                state.unsentBytes = unsentBytes
            }
            resumeSenders()
        }

        private func resumeSenders() {
            let senders = state.withLock { state in
                guard state.outcome != nil || hasCapacity(state) else {
                    return [CheckedContinuation<Void, Never>]()
                }
                defer { state.senders = [] }
                return state.senders
            }
            for sender in senders { sender.resume() }
        }
    }
}
