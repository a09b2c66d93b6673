import NIOCore
import Synchronization

/// The method, metadata and timeout of a gRPC call.
public struct GRPCRequest: Sendable {
    /// The method's path, such as `/etcdserverpb.KV/Put`.
    public var path: String
    /// Extra header fields with lower-case names, such as `token`.
    public var metadata: [(name: String, value: String)]
    /// The timeout for the whole call, which is also sent to the server; nil for none.
    public var timeoutNanoseconds: Int64?
    /// Whether the call fails after `GRPCClientConfiguration.silenceNanoseconds`.
    package var endsOnSilence: Bool = false
    /// Whether it fails then if `GRPCClientConfiguration.findsOtherServer`.
    package var endsForOtherServer: Bool = false

    /// Creates a request for the method at `path`.
    public init(
        path: String, metadata: [(name: String, value: String)] = [],
        timeoutNanoseconds: Int64? = nil
    ) {
        self.path = path
        self.metadata = metadata
        self.timeoutNanoseconds = timeoutNanoseconds
    }
}

/// A call in progress, owned by the handler and used only on its event loop.
final class ClientCall {
    /// The destination of the response.
    enum Receiver {
        case unary(UnaryReceiver)
        case stream(GRPCClientStream.Mailbox)
    }

    let request: GRPCRequest
    let receiver: Receiver
    /// The message of a unary call, until it is sent.
    var message: [UInt8]?
    /// Nil until the call has opened a stream.
    var streamID: StreamID?
    /// True once a flush has passed the request's bytes to the socket.
    var isFlushed = false
    var timeout: Scheduled<Void>?
    /// Messages of a streaming call that are queued until its stream is open.
    var waitingMessages = CircularBuffer<[UInt8]>()
    var wantsEnd = false

    init(_ request: GRPCRequest, _ receiver: Receiver, message: [UInt8]? = nil) {
        self.request = request
        self.receiver = receiver
        self.message = message
    }
}

/// Collects the single message of a unary response, then resumes the caller.
final class UnaryReceiver {
    typealias Response = Result<[UInt8], GRPCCallError>

    private let continuation: CheckedContinuation<Response, Never>
    private var message: [UInt8]?
    private var hasTooMany = false

    init(_ continuation: CheckedContinuation<Response, Never>) {
        self.continuation = continuation
    }

    func receive(_ message: [UInt8]) {
        if self.message == nil { self.message = message } else { hasTooMany = true }
    }

    func finish(_ outcome: ClientCore.Outcome) {
        switch outcome {
        case .responded(let status, let trailers):
            guard status.code == .ok else {
                let error = GRPCCallError(reach: .answered, status: status, trailers: trailers)
                return continuation.resume(returning: .failure(error))
            }
            guard let message, !hasTooMany else {
                let text = "a unary response must have exactly one message"
                let error = GRPCCallError(
                    reach: .outcomeUnknown, status: GRPCStatus(.internal, text))
                return continuation.resume(returning: .failure(error))
            }
            continuation.resume(returning: .success(message))
        case .failed(let error):
            continuation.resume(returning: .failure(error))
        }
    }
}

/// Records that a call's task was cancelled, even before the event loop has seen the call.
final class CancellationFlag: Sendable {
    private let value = Atomic<Bool>(false)

    var isSet: Bool { value.load(ordering: .acquiring) }

    func set() {
        value.store(true, ordering: .releasing)
    }
}
