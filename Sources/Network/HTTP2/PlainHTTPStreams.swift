import NIOCore
import NIOHTTP1

/// Serves the non-gRPC requests of one HTTP/2 connection. Each request gets its own channel, so
/// that the HTTP/1.1 handlers can serve it.
final class PlainHTTPStreams {
    /// The limit on open requests. Further streams get REFUSED_STREAM, which allows the client to
    /// retry.
    static let maxStreams = 10_000
    /// New streams are also refused while the client leaves this many response bytes unread.
    static let maxUnsentBytes = 32 << 20

    let connection: GRPCServerConnection
    private let configure: (any Channel) throws -> Void
    @exclusivity(unchecked) private var channels: [StreamID: PlainHTTPChannel] = [:]
    /// Streams whose response is complete but perhaps not yet sent.
    @exclusivity(unchecked) private var finishing: Set<StreamID> = []
    /// Streams whose response finished before their request. Ending one now would reset it, and
    /// curl would discard the response.
    private var lingering: Set<StreamID> = []

    init(on connection: GRPCServerConnection, configure: @escaping (any Channel) throws -> Void) {
        self.connection = connection
        self.configure = configure
    }

    func contains(_ id: StreamID) -> Bool { channels[id] != nil }

    /// Handles an event of a plain HTTP stream. Returns false if the event belongs to gRPC.
    func handle(_ event: ServerCore.Event) -> Bool {
        switch event {
        case .request(let id, let head, let isEnd):
            guard head.isPlainHTTP else { return false }
            open(id, head, isEnd: isEnd)
        case .message(let id, _, let bytes, let isLast):
            guard let channel = channels[id] else { return false }
            channel.receive(.body(ByteBuffer(bytes: bytes)))
            if isLast { endRequest(id, channel) }
        case .ended(let id, _):
            guard let channel = channels[id] else { return false }
            endRequest(id, channel)
        case .cancelled(let id, _):
            guard contains(id) else { return false }
            close(id)
        case .drained(let id, _):
            guard let channel = channels[id] else { return false }
            channel.pipeline.fireChannelWritabilityChanged()
        case .needsBytes, .failed: return false
        }
        return true
    }

    private func open(_ id: StreamID, _ head: RequestHead, isEnd: Bool) {
        guard let parent = connection.channel, channels.count < Self.maxStreams,
            connection.unsentBytes < Self.maxUnsentBytes
        else { return connection.core.engine.resetStream(id, .refusedStream) }
        let channel = PlainHTTPChannel(id, of: self, parent: parent)
        channels[id] = channel
        do { try configure(channel) } catch { return close(id) }
        var request = HTTPRequestHead(version: .http1_1, method: .GET, uri: head.path)
        for (name, value, _) in head.fields {
            switch name {
            case ":method": request.method = HTTPMethod(rawValue: value)
            case ":authority": request.headers.add(name: "host", value: value)
            case ":path", ":scheme": break
            default: request.headers.add(name: name, value: value)
            }
        }
        channel.receive(.head(request))
        if isEnd { channel.receive(.end(nil)) }
    }

    private func endRequest(_ id: StreamID, _ channel: PlainHTTPChannel) {
        if lingering.remove(id) != nil { connection.core.engine.sendEnd(id, []) }
        channel.receive(.end(nil))
    }

    func send(_ part: HTTPServerResponsePart, on id: StreamID) {
        switch part {
        case .head(let head):
            var builder = HeaderBlockBuilder()
            builder.append(nameIndex: StaticTable.status200, String(head.status.code).utf8)
            for (name, value) in head.headers {
                let name = name.lowercased()
                // HTTP/2 forbids connection-specific fields (RFC 9113, section 8.2.2).
                if name != "connection", name != "transfer-encoding" { builder.append(name, value) }
            }
            connection.core.engine.sendHeaders(id, builder.block, endStream: false)
        case .body(.byteBuffer(let bytes)): connection.core.engine.sendBody(id, bytes)
        case .body(.fileRegion): preconditionFailure("responses are built in memory")
        case .end:
            finishing.insert(id)
            guard let slot = connection.core.engine.streams.find(id.rawValue),
                !connection.core.engine.streams[slot].isRemoteClosed
            else { return connection.core.engine.sendEnd(id, []) }
            // curl ends its upload when it sees the rejection.
            connection.core.engine.streams[slot].mayEndEarly = true
            lingering.insert(id)
        }
    }

    func flush() {
        connection.flush()
        closeFinished()
    }

    /// Closes the channels whose response has been sent.
    func closeFinished() {
        guard !finishing.isEmpty else { return }
        for id in finishing where connection.tag(of: id) == nil { close(id) }
    }

    /// Closes a channel, and resets its stream if that is still open.
    func close(_ id: StreamID) {
        if lingering.remove(id) != nil { connection.core.engine.sendEnd(id, []) }
        connection.core.engine.resetStream(id, .cancel)
        finishing.remove(id)
        let channel = channels.removeValue(forKey: id)
        channel?.deactivate()
    }

    func closeAll() { for id in Array(channels.keys) { close(id) } }
}
