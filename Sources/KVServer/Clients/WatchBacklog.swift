import KVCore
import MartletHTTP2

/// A watch stream's large message, which is sent in steps, and the messages queued after it.
struct WatchBacklog {
    /// The remaining pieces of the current message, in reverse order.
    private var pieces: [[UInt8]] = []
    /// The pieces that a transcoding connection must measure before the message begins.
    private var unmeasured: [[UInt8]] = []
    /// The size of the current message, until it has begun.
    private var byteCount: Int?
    private var waiting: ArraySlice<WatchMessage> = []

    /// The number of bytes not yet passed to the connection.
    private(set) var heldBytes: Int = 0

    var isEmpty: Bool { pieces.isEmpty && waiting.isEmpty }

    mutating func append(_ message: WatchMessage) {
        waiting.append(message)
        heldBytes += message.byteCount
    }

    /// Passes about `byteLimit` bytes to the connection.
    mutating func send(
        _ byteLimit: Int, on stream: StreamID, of connection: any ClientConnection
    ) {
        var sent: Int = 0
        while sent < byteLimit {
            if let piece = unmeasured.popLast() {
                connection.measureMessage(stream, piece)
                sent += piece.count
            } else if let count = byteCount.take() {
                connection.beginMessage(stream, byteCount: count)
            } else if let piece = pieces.popLast() {
                connection.continueMessage(stream, piece)
                heldBytes -= piece.count
                sent += piece.count
            } else if let message = takeOldest() {
                if message.rest.isEmpty {
                    connection.sendMessage(stream, message.head)
                    heldBytes -= message.head.count
                    sent += message.head.count
                } else {
                    pieces = message.rest.reversed() + [message.head]
                    byteCount = message.byteCount
                    if connection.isTranscoding { unmeasured = pieces }
                }
            } else {
                return
            }
        }
    }

    private mutating func takeOldest() -> WatchMessage? {
        let message: WatchMessage? = waiting.popFirst()
        // A slice retains the elements removed from its front, so copy it from time to time.
        if waiting.startIndex >= waiting.count { waiting = Array(waiting)[...] }
        return message
    }
}
