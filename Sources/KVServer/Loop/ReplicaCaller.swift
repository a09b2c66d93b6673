import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Receives the outcome of a replica request, once, on the event loop. The tag is returned
/// unchanged.
///
/// The loop retains the caller until then. A caller whose client has disconnected must cancel the
/// request.
protocol ReplicaCaller: AnyObject {
    /// Delivers the response.
    func didRespond(_ tag: UInt64, _ message: [UInt8], _ context: RequestContext)
    /// Delivers the request's failure.
    func didFail(_ tag: UInt64, _ failure: RequestFailure, _ context: RequestContext)
}

/// The details of a request that are needed to log and trace it.
struct RequestContext {
    /// The request message, truncated if it is large.
    var request: [UInt8]
    /// The request's principal; nil if it is anonymous.
    var principal: Principal?
    var wait = ClientResponse.Wait.none
}

/// A caller that reads a large range itself, in steps. The others get the whole response.
protocol RangeStreamingCaller: ReplicaCaller {
    /// Delivers a range that is too large to read at once, with the view to start reading from.
    func didRespond(_ tag: UInt64, with range: PendingRange, _ context: RequestContext)
}

/// A large range that has yet to be read in steps.
struct PendingRange {
    var request: RequestID
    var range: LargeResponse
    var view: StoreView
    /// The client's timeout; nil if it set none.
    var timeoutMicroseconds: Microseconds?
}

/// Receives the output of a watch stream.
protocol ReplicaWatcher: AnyObject {
    /// Delivers a message for the stream's client.
    func watched(_ message: WatchMessage)
    /// Ends the stream with an error, for example after a protocol violation by the client.
    func watchFailed(_ failure: RequestFailure)
}

/// Adapts a closure to `ReplicaCaller`, for infrequent requests.
final class ResponseCallback: ReplicaCaller {
    private let completion: (Result<[UInt8], RequestFailure>) -> Void

    init(_ take: @escaping (Result<[UInt8], RequestFailure>) -> Void) { self.completion = take }

    func didRespond(_ tag: UInt64, _ message: [UInt8], _ context: RequestContext) {
        completion(.success(message))
    }
    func didFail(_ tag: UInt64, _ failure: RequestFailure, _ context: RequestContext) {
        completion(.failure(failure))
    }
}
