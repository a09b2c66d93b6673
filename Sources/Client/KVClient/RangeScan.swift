import EtcdMessages
import EtcdWire
import MartletHTTP2

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Reads a range in key order and in parts, all at one revision.
///
/// The first part is a page of `Range`. That is all that a small range needs, and it fixes the
/// revision, which `RangeStream` would reveal only at its end. The rest is streamed. If the stream
/// fails for any reason, as on a server without it, pages continue after the last key.
package struct RangeScan: Sendable {
    /// The first page is small, because values may be large.
    private static let firstPairs: Int64 = 32
    private static let maxPairs: Int64 = 5_000
    private static let pageBytes: Int = 1 << 20

    private let client: KVClient
    private var mayStream: Bool
    private var sizesPages: Bool = false
    private var stream: (call: GRPCClientStream, endpoint: Endpoint)?
    private var isAtEnd: Bool = false
    /// The next page's request, with the revision once it is known. Without streaming, it may be
    /// changed between pages.
    package var request: Etcd.RangeRequest
    /// The number of keys that followed the last page.
    package private(set) var remainingCount: Int64 = 0

    /// - Parameters:
    ///   - client: the client to read with.
    ///   - request: the range. Its limit is the size of a page, and must not be 0.
    ///   - mayStream: false for a caller that skips keys or paces its requests.
    package init(_ client: KVClient, _ request: Etcd.RangeRequest, mayStream: Bool = true) {
        precondition(request.limit > 0, "paging requires a limit above 0")
        self.client = client
        self.request = request
        self.mayStream = mayStream
    }

    /// Reads values of unknown size, in pages of about a megabyte. Revision 0 is the latest.
    package init(_ client: KVClient, _ range: KeyRange, revision: Int64 = 0) {
        var request = Etcd.RangeRequest.keys(range)
        request.revision = revision
        request.limit = Self.firstPairs
        self.init(client, request)
        sizesPages = true
    }

    /// The next key-value pairs, which are never empty; nil at the end.
    package mutating func next() async throws(KVClientError) -> [Etcd.KeyValue]? {
        while let response = try await nextResponse() {
            if !response.kvs.isEmpty { return response.kvs }
        }
        return nil
    }

    /// Continues after all keys with this prefix, which the last key that was read must have.
    package mutating func skip(_ prefix: [UInt8]) {
        stream = nil
        mayStream = false
        let next = KeyRange.prefixEnd(prefix)
        request.key = Data(next)
        // `\0` means that there is no upper bound.
        let isInside =
            request.rangeEnd == Data([0]) || next.lexicographicallyPrecedes(request.rangeEnd)
        if next == [0] || !isInside { isAtEnd = true }
    }

    /// The next page or message of the stream; nil at the end.
    mutating func nextResponse() async throws(KVClientError) -> Etcd.RangeResponse? {
        guard !isAtEnd else { return nil }
        if let part = await receive() {
            // Only the last message has a header.
            isAtEnd = part.hasHeader
            if let last = part.kvs.last { request.key = last.key + [0] }
            return part
        }
        let page: Etcd.RangeResponse = try await client.range(request)
        if request.revision == 0 { request.revision = page.header.revision }
        remainingCount = page.count - Int64(page.kvs.count)
        guard page.more, let last = page.kvs.last else {
            isAtEnd = true
            return page
        }
        request.key = last.key + [0]
        if sizesPages {
            let bytes: Int = page.kvs.reduce(1) { $0 + $1.key.count + $1.value.count }
            let fitting = Int64(Self.pageBytes * page.kvs.count / bytes)
            request.limit = min(max(fitting, Self.firstPairs), 8 * request.limit, Self.maxPairs)
        }
        // A stream pays off only if it saves a request.
        if mayStream, page.count > Int64(page.kvs.count) + request.limit { await openStream() }
        return page
    }

    private mutating func openStream() async {
        mayStream = false
        var rest: Etcd.RangeRequest = request
        rest.limit = 0
        let index: Int = client.pool.preferred
        guard let connection = try? await client.pool.connection(index),
            client.pool.isInCluster(index, on: connection),
            let metadata = try? await client.streamMetadata(at: index, reading: Array(rest.key))
        else { return }
        var head = GRPCRequest(path: RPCMethod.rangeStream.path, metadata: metadata)
        head.endsOnSilence = true
        let call: GRPCClientStream = connection.openStream(head)
        guard (try? await call.send(KVClient.encode(rest))) != nil else { return }
        call.finishSending()
        stream = (call, client.endpoints[index])
    }

    /// The stream's next message. Returns nil, and drops the stream, if none arrives in time.
    private mutating func receive() async -> Etcd.RangeResponse? {
        guard let (call, endpoint) = stream else { return nil }
        let timer = Task { [timeout = client.configuration.commandTimeout] in
            try await Task.sleep(for: timeout)
            call.cancel()
        }
        defer { timer.cancel() }
        guard let message = try? await call.receive(),
            let part: Etcdserverpb_RangeStreamResponse = try? KVClient.decode(
                message, endpoint: endpoint)
        else {
            stream = nil
            return nil
        }
        // Reading the status lets the server count the call as completed instead of cancelled.
        if part.rangeResponse.hasHeader { _ = try? await call.receive() }
        return part.rangeResponse
    }
}
