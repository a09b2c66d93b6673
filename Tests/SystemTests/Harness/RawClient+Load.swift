import EtcdMessages
import EtcdWire
import MartletHTTP2
import Synchronization

/// Stops a load between two requests. Cancelling its task would abandon the request in flight.
final class StopFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    var isSet: Bool { flag.load(ordering: .relaxed) }
    func set() { flag.store(true, ordering: .relaxed) }
}

/// A response on a watch stream.
typealias WatchStreamResponse = Etcdserverpb_WatchResponse

extension RawClient {
    /// Puts a binary value, optionally with a lease, and returns the revision.
    @discardableResult
    func put(_ key: String, bytes: [UInt8], lease: Int64 = 0) async throws -> Int64 {
        var request = PutRequest()
        request.key = Array(key.utf8)[...]
        request.value = bytes[...]
        request.lease = lease
        var message: [UInt8] = []
        request.encode(into: &message)
        let response = try await call(.put, message)
        return try Etcdserverpb_PutResponse(serializedBytes: response).header.revision
    }

    /// Sends sequential puts until `stop` is set. Each must succeed.
    func probe(until stop: StopFlag) async throws {
        while !stop.isSet {
            try await put("probe", bytes: [1])
            // The probe should not add load.
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Grants a lease and returns its ID.
    func grantLease(seconds: Int64) async throws -> Int64 {
        var message: [UInt8] = []
        var request = LeaseGrantRequest()
        request.ttl = seconds
        request.encode(into: &message)
        let response = try await call(.leaseGrant, message)
        return try Etcdserverpb_LeaseGrantResponse(serializedBytes: response).id
    }

    /// The number of leases in the cluster.
    func leaseCount() async throws -> Int {
        let response = try await call(.leaseLeases, [])
        return try Etcdserverpb_LeaseLeasesResponse(serializedBytes: response).leases.count
    }

    /// Counts the keys with a prefix, with a linearizable read.
    func count(prefix: String) async throws -> Int64 {
        var request = RangeRequest()
        request.key = Array(prefix.utf8)[...]
        request.rangeEnd = Self.end(ofPrefix: prefix)
        request.countOnly = true
        var message: [UInt8] = []
        request.encode(into: &message)
        let response = try await call(.range, message)
        return try Etcdserverpb_RangeResponse(serializedBytes: response).count
    }

    /// Compacts the history below a revision.
    func compact(revision: Int64) async throws {
        var request = CompactionRequest()
        request.revision = revision
        var message: [UInt8] = []
        request.encode(into: &message)
        _ = try await call(.compact, message)
    }

    /// The member's hash over keys, values and history up to a revision.
    func hash(revision: Int64) async throws -> UInt32 {
        var request = Etcdserverpb_HashKVRequest()
        request.revision = revision
        let response = try await call(.hashKV, try request.serializedBytes())
        return try Etcdserverpb_HashKVResponse(serializedBytes: response).hash
    }

    /// Opens a stream with `count` watches on a key or a prefix, and waits until all are created.
    func watch(_ key: String, isPrefix: Bool = false, count: Int = 1) async throws
        -> GRPCClientStream
    {
        let stream = connection.openStream(GRPCRequest(path: RPCMethod.watch.path))
        var create = WatchCreateRequest()
        create.key = Array(key.utf8)[...]
        if isPrefix { create.rangeEnd = Self.end(ofPrefix: key) }
        var message: [UInt8] = []
        WatchRequest.create(create).encode(into: &message)
        for _ in 0..<count { try await stream.send(message) }
        var created = 0
        while created < count {
            guard let bytes = try await stream.receive() else { throw StreamEnded() }
            if try WatchStreamResponse(serializedBytes: bytes).created { created += 1 }
        }
        return stream
    }
}

/// The server ended a stream that the test still needed.
struct StreamEnded: Error {}

extension GRPCClientStream {
    /// The next message of a watch stream.
    func answer() async throws -> WatchStreamResponse {
        guard let bytes = try await receive() else { throw StreamEnded() }
        return try WatchStreamResponse(serializedBytes: bytes)
    }

    /// Requests a progress notification, which follows every event delivered so far.
    func requestProgress() async throws {
        var message: [UInt8] = []
        WatchRequest.progress.encode(into: &message)
        try await send(message)
    }
}

/// Runs `work` for each number in `width` concurrent tasks, and stops at the first error.
func concurrently(
    _ numbers: Range<Int>, width: Int, _ work: @escaping @Sendable (Int) async throws -> Void
) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
        for lane in 0..<min(width, numbers.count) {
            group.addTask {
                for number in stride(
                    from: numbers.lowerBound + lane, to: numbers.upperBound, by: width)
                { try await work(number) }
            }
        }
        try await group.waitForAll()
    }
}
