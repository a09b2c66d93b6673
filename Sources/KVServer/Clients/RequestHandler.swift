import EtcdWire
import MartletHTTP2

/// Serves the admitted streams of one `RequestRoute`.
protocol RequestHandler: AnyObject {
    /// Returns the number for a new stream's tag.
    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64
    /// - Parameter isLast: Whether the client half-closed the stream, so that `ended` is not called.
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession)
    /// Handles the client's half-close.
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession)
    /// Stops the stream's work. Returns whether the handler itself records the request's outcome.
    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool
    /// Resumes the output after the client has read nearly all buffered bytes.
    func drained(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession)
}

extension RequestHandler {
    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 { 0 }
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {}
    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool { false }
    func drained(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {}
}
