import EtcdWire
import KVCore
import MartletHTTP2
import MartletRaftCore
import MartletReplica
import NIOCore

/// Streams large ranges to clients. A worker thread reads each range in steps, no faster than its
/// client receives the bytes. Use this class only on the event loop.
///
/// The thread owns every view, so the loop never has to free one. A slow client holds one chunk per
/// range and no view.
final class RangeStreams {
    /// The number of keys visited in one step, which takes the thread one or two milliseconds.
    static let visitsPerStep = 16_384
    /// The target size of a chunk. The chunk's last key-value pair may exceed it.
    static let chunkBytes = 256 << 10
    /// The age at which a view is replaced by a newer one.
    static let viewAge = TimeAmount.seconds(1)
    /// The timeout for a client that has stopped reading.
    static let stallLimit = TimeAmount.seconds(60)
    /// The time limit for a range with a custom sort order, which holds references to all its
    /// pairs.
    static let sortedLimit = TimeAmount.seconds(60)
    /// The maximum response size, as in etcd.
    static let maxMessageBytes = Int(Int32.max)
    private static let sweepInterval = TimeAmount.seconds(1)

    /// A stream and the state of its unsent output.
    private struct Outlet {
        let connection: any ClientConnection
        let stream: StreamID
        /// The last time that the client made progress.
        var progressAt: NIODeadline
        /// The stream's unsent bytes at the last check.
        var unsentBytes = 0

        func isStalled(_ now: NIODeadline) -> Bool { now - progressAt > RangeStreams.stallLimit }
    }

    private struct Open {
        var outlet: Outlet
        let client: ClientID
        let isSorted: Bool
        /// Whether each chunk is a message of a `RangeStream`.
        let isStream: Bool
        let startedAt: NIODeadline
        let deadline: NIODeadline
        /// Whether a step of this range is queued or running.
        var isReading = false
    }

    /// Called with nil when the whole range has been passed to the connection, or with the failure.
    var ended: ((RequestID, RequestFailure?) -> Void)?

    /// Called with the size of a message before its bytes are sent.
    var measured: ((RequestID, Int) -> Void)?

    /// Called after a chunk of a range has been passed to the connection.
    var buffered: ((RequestID) -> Void)?

    /// Returns whether the memory budget allows another step for a connection.
    var hasMemory: (_ connection: UInt64) -> Bool = { _ in true }

    /// The maximum number of steps submitted to the thread at a time. Their chunks arrive even if
    /// the memory budget has run out by then.
    var stepsInFlight: Int = 8

    private let loop: any EventLoop
    private let drainedBytes: Int
    private let takeView: () -> StoreView
    private let thread = WorkThread<RangeReaders>(
        niceness: Node.bulkNiceness, makeState: { RangeReaders() })
    private var open: [RequestID: Open] = [:]
    /// The queued steps, by connection. Steps of ranges that have ended are skipped.
    private var nextSteps: FairQueue<RequestID> = FairQueue()
    private var stepCount: Int = 0
    /// The connections whose steps wait for memory.
    private var parked: [UInt64] = []
    /// Streams whose range has been passed to the connection in full but not yet read by the
    /// client.
    private var draining: [Outlet] = []
    /// Connections whose socket buffer may still hold the tail of a finished range.
    private var sending: [ObjectIdentifier: any ClientConnection] = [:]
    /// The time at which the thread received its newest view; nil if it has none.
    private var viewTakenAt: NIODeadline?
    private var hasReadSinceSweep = false
    private var isSweepScheduled = false

    /// Creates the streamer. `takeView` returns the current state of the map, and all timeouts use
    /// the loop's clock.
    init(loop: any EventLoop, drainedBytes: Int, takeView: @escaping () -> StoreView) {
        self.loop = loop
        self.drainedBytes = drainedBytes
        self.takeView = takeView
    }

    /// Whether every range has been sent completely.
    var isIdle: Bool {
        removeDrained()
        return open.isEmpty && draining.isEmpty && sending.isEmpty
    }

    func close() { thread.close() }

    // MARK: - Single ranges

    /// Starts sending a range in chunks. `ended` is called when it completes or fails.
    func start(
        _ request: RequestID, _ range: LargeResponse, on view: StoreView, to stream: StreamID,
        of connection: any ClientConnection, timeoutMicroseconds: Microseconds?,
        client: ClientID = 0, asStream isStream: Bool = false
    ) {
        var range: LargeResponse = range
        if isStream { range.beginStream() }
        let now = loop.now
        let timeout = timeoutMicroseconds.map { TimeAmount.microseconds(Int64($0)) }
        open[request] = Open(
            outlet: Outlet(connection: connection, stream: stream, progressAt: now),
            client: client, isSorted: range.isSorted, isStream: isStream, startedAt: now,
            deadline: timeout.map { now + $0 } ?? .distantFuture)
        viewTakenAt = now
        thread.submit { [range] in $0.start(request, range, on: view) }
        queueStep(request)
        scheduleSweep()
    }

    /// Cancels a range without calling `ended`.
    func cancel(_ request: RequestID) {
        guard remove(request) != nil else { return }
        thread.submit { $0.end(request) }
    }

    /// Resumes a range after its client has read nearly all buffered bytes.
    func drained(_ request: RequestID) {
        guard let range = open[request], !range.isReading else { return }
        updateUnsentBytes(request)
        queueStep(request)
    }

    private func remove(_ request: RequestID) -> Open? {
        guard let range = open.removeValue(forKey: request) else { return nil }
        if open.isEmpty { viewTakenAt = nil }
        return range
    }

    private func updateUnsentBytes(_ request: RequestID) {
        if let outlet = open[request]?.outlet { open[request]?.outlet = refreshed(at: outlet) }
    }

    /// Returns the outlet with its current count of unsent bytes. A decrease is recorded as
    /// progress at `now`.
    private func refreshed(at before: Outlet, _ now: NIODeadline? = nil) -> Outlet {
        var outlet = before
        outlet.unsentBytes = outlet.connection.unsentBytes(outlet.stream)
        if let now, outlet.unsentBytes < before.unsentBytes { outlet.progressAt = now }
        return outlet
    }

    /// Queues the next step of a range.
    private func queueStep(_ request: RequestID) {
        guard let client = open[request]?.client else { return }
        open[request]?.isReading = true
        nextSteps.append(request, for: client)
        submitSteps()
    }

    private func submitSteps() {
        while stepCount < stepsInFlight, let request = nextSteps.popFirst(skipping: parkIfShort) {
            if open[request] != nil { submitStep(of: request) }
        }
    }

    private func parkIfShort(_ connection: UInt64) -> Bool {
        guard !hasMemory(connection) else { return false }
        parked.append(connection)
        guard parked.count == 1 else { return true }
        loop.assumeIsolated().scheduleTask(in: MemoryBudget.reviewInterval) { [self] in
            for connection in parked { nextSteps.resume(connection) }
            parked = []
            submitSteps()
        }
        return true
    }

    private func submitStep(of request: RequestID) {
        stepCount += 1
        let now = loop.now
        var view: StoreView?
        if viewTakenAt.map({ now - $0 > Self.viewAge }) ?? true {
            view = takeView()
            viewTakenAt = now
        }
        hasReadSinceSweep = true
        let guarded = NIOLoopBound(self, eventLoop: loop)
        thread.submit { [view, loop] readers in
            if let view { readers.use(view) }
            let step = Result { () throws(EtcdError) in
                try readers.step(request, visits: Self.visitsPerStep, bytes: Self.chunkBytes)
            }
            loop.execute { guarded.value.stepped(request, step) }
        }
    }

    private func stepped(_ request: RequestID, _ result: Result<LargeResponse.Step?, EtcdError>) {
        // The slot is freed last, so that the next step sees the memory that this one has used.
        defer {
            stepCount -= 1
            submitSteps()
        }
        guard var range = open[request] else { return }
        range.isReading = false
        // The stall timeout starts now, because the next move is the client's.
        range.outlet.progressAt = loop.now
        open[request] = range
        switch result {
        case .failure(let error): end(request, RequestFailure(error, detail: Self.detail(error)))
        case .success(nil): preconditionFailure("the range thread has no reader for an open range")
        case .success(.measuring): queueStep(request)
        case .success(.measured(let byteCount)): begin(request, range, byteCount)
        case .success(.bytes(let bytes, let isLast)):
            if !range.isStream {
                range.outlet.connection.continueMessage(range.outlet.stream, bytes)
            } else if !bytes.isEmpty {
                measured?(request, bytes.count)
                range.outlet.connection.sendMessage(range.outlet.stream, bytes)
            }
            if isLast { return startDraining(request, range.outlet) }
            range.outlet.connection.flush()
            buffered?(request)
            updateUnsentBytes(request)
            // Above this threshold, `drained` queues the next step, or already has.
            if let now = open[request], !now.isReading, now.outlet.unsentBytes <= drainedBytes {
                queueStep(request)
            }
        }
    }

    /// Ends a range whose last chunk is queued, and keeps monitoring its client for a stall.
    private func startDraining(_ request: RequestID, _ outlet: Outlet) {
        end(request, nil)
        draining.append(refreshed(at: outlet))
        if draining[draining.count - 1].unsentBytes == 0 { removeDrained() }
    }

    private func begin(_ request: RequestID, _ range: Open, _ byteCount: Int) {
        guard byteCount <= Self.maxMessageBytes else {
            let error = EtcdError(
                code: .resourceExhausted,
                message: """
                    grpc: trying to send message larger than max (\(byteCount) vs. \
                    \(Self.maxMessageBytes))
                    """)
            abort(
                request,
                RequestFailure(error, detail: "read fewer keys per request by setting a limit"))
            return
        }
        measured?(request, byteCount)
        range.outlet.connection.beginMessage(range.outlet.stream, byteCount: byteCount)
        queueStep(request)
    }

    private func end(_ request: RequestID, _ failure: RequestFailure?) {
        _ = remove(request)
        ended?(request, failure)
    }

    private func abort(_ request: RequestID, _ failure: RequestFailure) {
        thread.submit { $0.end(request) }
        end(request, failure)
    }

    private static func detail(_ error: EtcdError) -> String {
        switch error {
        case .compacted:
            """
            the range's revision was compacted while the client was reading it; retry, or \
            read it in pages with a limit
            """
        case .tooManyRequests:
            """
            sorted ranges have reached their limit of \(RangeReaders.maxSortedKeys) keys; \
            retry later, or read in key order
            """
        default: ""
        }
    }

    // MARK: - Periodic sweep

    /// Stops tracking streams whose bytes have all reached the socket. The socket's buffer is
    /// tracked per connection, because a busy connection is never empty.
    private func removeDrained() {
        draining.removeAll { outlet in
            guard outlet.connection.unsentBytes(outlet.stream) == 0 else { return false }
            sending[ObjectIdentifier(outlet.connection)] = outlet.connection
            return true
        }
        sending = sending.filter { !$0.value.hasSentAll }
    }

    private func scheduleSweep() {
        guard !isSweepScheduled else { return }
        isSweepScheduled = true
        let guarded = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: Self.sweepInterval) { guarded.value.sweep() }
    }

    /// Ends ranges that have timed out, and releases the newest view while all clients are slow.
    private func sweep() {
        isSweepScheduled = false
        let now = loop.now
        removeDrained()
        for index in draining.indices {
            draining[index] = refreshed(at: draining[index], now)
            if draining[index].isStalled(now) {
                draining[index].connection.reset(draining[index].stream)
            }
        }
        guard !open.isEmpty || !draining.isEmpty || !sending.isEmpty else { return }
        let isIdle = !hasReadSinceSweep
        hasReadSinceSweep = false
        if isIdle { viewTakenAt = nil }
        thread.submit { $0.sweep(isIdle: isIdle) }
        for (request, range) in open {
            if !range.isReading { open[request]?.outlet = refreshed(at: range.outlet, now) }
            if let range = open[request], let failure = failure(of: range, now) {
                abort(request, failure)
            }
        }
        scheduleSweep()
    }

    private func failure(of range: Open, _ now: NIODeadline) -> RequestFailure? {
        if now >= range.deadline { return RequestFailure(.deadlineExceeded) }
        // A client is not stalled while it waits for the thread.
        if !range.isReading, range.outlet.isStalled(now) {
            return RequestFailure(
                .tooManyRequests,
                detail: "the client stopped reading a large range for a minute")
        }
        if range.isSorted, now - range.startedAt > Self.sortedLimit {
            return RequestFailure(
                .tooManyRequests,
                detail: """
                    the client took more than a minute to read a large sorted range; read in \
                    key order
                    """)
        }
        return nil
    }
}
