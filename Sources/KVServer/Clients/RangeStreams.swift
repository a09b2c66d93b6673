import EtcdWire
import HTTP2
import KVCore
import NIOCore
import RaftCore
import Replica

/// Large ranges on their way to clients: a thread reads them step by step, no faster than each
/// client takes the bytes. Belongs to the event loop.
///
/// The thread owns every view, so that the loop never has to take one apart. A slow client holds
/// one chunk for each range, and no view.
final class RangeStreams {
    /// Keys visited in one step, which is a millisecond or two of the thread's time.
    static let visitsPerStep = 16_384
    /// Bytes of one step, which its last key-value may exceed.
    static let chunkBytes = 256 << 10
    /// Age at which a view is replaced by a newer one.
    static let viewAge = TimeAmount.seconds(1)
    /// How long a client may take nothing.
    static let stallLimit = TimeAmount.seconds(60)
    /// How long a range in an order of its own, which refers to all its key-values, may take.
    static let sortedLimit = TimeAmount.seconds(60)
    /// The longest message, as in etcd.
    static let maxMessageBytes = Int(Int32.max)
    private static let sweepInterval = TimeAmount.seconds(1)

    /// A stream and what it holds.
    private struct Outlet {
        let connection: any ClientConnection
        let stream: StreamID
        /// When the client last took something.
        var progressAt: NIODeadline
        /// Bytes that waited when they were last looked at.
        var unsentBytes = 0

        func isStalled(_ now: NIODeadline) -> Bool { now - progressAt > RangeStreams.stallLimit }
    }

    private struct Open {
        var outlet: Outlet
        let isSorted: Bool
        let startedAt: NIODeadline
        let deadline: NIODeadline
        /// Whether a step of it is at the thread, or waits for that.
        var isReading = false
    }

    /// Told when a range was given out as a whole (nil), or why it wasn't.
    var ended: ((RequestID, RequestFailure?) -> Void)?

    /// Told the size of a response before its bytes.
    var measured: ((RequestID, Int) -> Void)?

    /// Told when a connection has been given more bytes of a range.
    var buffered: ((RequestID) -> Void)?

    /// Whether another step may begin.
    var hasMemory: () -> Bool = { true }

    /// Steps that the thread has at a time. Their bytes arrive whatever memory is left by then.
    var stepsInFlight: Int = 8

    private let loop: any EventLoop
    private let drainedBytes: Int
    private let takeView: () -> StoreView
    private let thread = WorkThread<RangeReaders>(
        niceness: Node.bulkNiceness, makeState: { RangeReaders() })
    private var open: [RequestID: Open] = [:]
    /// The next steps, by connection. Those of ranges that have ended are skipped.
    private var nextSteps: FairQueue<ObjectIdentifier, RequestID> = FairQueue()
    private var stepCount: Int = 0
    private var isRetryScheduled: Bool = false
    /// Given out as a whole, but not taken by their clients yet.
    private var leaving: [Outlet] = []
    /// Connections that may still hold the ends of ranges which count no more.
    private var sending: [ObjectIdentifier: any ClientConnection] = [:]
    /// When the thread got its newest view; nil if it has none.
    private var viewTakenAt: NIODeadline?
    private var hasReadSinceSweep = false
    private var isSweepScheduled = false

    /// `takeView` gives the present state of the map. Time is the loop's.
    init(loop: any EventLoop, drainedBytes: Int, takeView: @escaping () -> StoreView) {
        self.loop = loop
        self.drainedBytes = drainedBytes
        self.takeView = takeView
    }

    /// Whether every range has left as a whole.
    var isIdle: Bool {
        forgetLeft()
        return open.isEmpty && leaving.isEmpty && sending.isEmpty
    }

    func close() { thread.close() }

    // MARK: - One range

    /// Takes a range up; its call is answered bit by bit, and `ended` in the end.
    func start(
        _ request: RequestID, _ range: LargeResponse, on view: StoreView, to stream: StreamID,
        of connection: any ClientConnection, timeoutMicroseconds: Microseconds?
    ) {
        let now = loop.now
        let patience = timeoutMicroseconds.map { TimeAmount.microseconds(Int64($0)) }
        open[request] = Open(
            outlet: Outlet(connection: connection, stream: stream, progressAt: now),
            isSorted: range.isSorted, startedAt: now,
            deadline: patience.map { now + $0 } ?? .distantFuture)
        viewTakenAt = now
        thread.submit { $0.start(request, range, on: view) }
        readOn(request)
        scheduleSweep()
    }

    /// Gives a range up.
    func cancel(_ request: RequestID) {
        guard remove(request) != nil else { return }
        thread.submit { $0.end(request) }
    }

    /// The client has taken nearly all it was given.
    func drained(_ request: RequestID) {
        guard let range = open[request], !range.isReading else { return }
        noteUnsentBytes(request)
        readOn(request)
    }

    private func remove(_ request: RequestID) -> Open? {
        guard let range = open.removeValue(forKey: request) else { return nil }
        if open.isEmpty { viewTakenAt = nil }
        return range
    }

    private func noteUnsentBytes(_ request: RequestID) {
        if let outlet = open[request]?.outlet { open[request]?.outlet = looked(at: outlet) }
    }

    /// The stream as it is now; whether it made progress shows in what it holds.
    private func looked(at before: Outlet, _ now: NIODeadline? = nil) -> Outlet {
        var outlet = before
        outlet.unsentBytes = outlet.connection.unsentBytes(outlet.stream)
        if let now, outlet.unsentBytes < before.unsentBytes { outlet.progressAt = now }
        return outlet
    }

    /// Queues the next step of a range.
    private func readOn(_ request: RequestID) {
        guard let connection = open[request]?.outlet.connection else { return }
        open[request]?.isReading = true
        nextSteps.append(request, for: ObjectIdentifier(connection))
        submitSteps()
    }

    private func submitSteps() {
        while stepCount < stepsInFlight, !nextSteps.isEmpty {
            guard hasMemory() else { return scheduleRetry() }
            if let request = nextSteps.popFirst(), open[request] != nil { submitStep(of: request) }
        }
    }

    private func scheduleRetry() {
        guard !isRetryScheduled else { return }
        isRetryScheduled = true
        loop.assumeIsolated().scheduleTask(in: MemoryBudget.reviewInterval) { [self] in
            isRetryScheduled = false
            submitSteps()
        }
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
        // From now on it is the client's turn.
        range.outlet.progressAt = loop.now
        open[request] = range
        switch result {
        case .failure(let error): end(request, RequestFailure(error, detail: Self.detail(error)))
        case .success(nil): preconditionFailure("a range that nobody ended is gone")
        case .success(.measuring): readOn(request)
        case .success(.measured(let byteCount)): begin(request, range, byteCount)
        case .success(.bytes(let bytes, let isLast)):
            range.outlet.connection.continueMessage(range.outlet.stream, bytes)
            if isLast { return leave(request, range.outlet) }
            range.outlet.connection.flush()
            buffered?(request)
            noteUnsentBytes(request)
            // Above it the stream is told as drained later, if it isn't already.
            if let now = open[request], !now.isReading, now.outlet.unsentBytes <= drainedBytes {
                readOn(request)
            }
        }
    }

    /// All bytes are given out, but the client may still stall.
    private func leave(_ request: RequestID, _ outlet: Outlet) {
        end(request, nil)
        leaving.append(looked(at: outlet))
        if leaving[leaving.count - 1].unsentBytes == 0 { forgetLeft() }
    }

    private func begin(_ request: RequestID, _ range: Open, _ byteCount: Int) {
        guard byteCount <= Self.maxMessageBytes else {
            let error = EtcdError(
                code: .resourceExhausted,
                message: """
                    grpc: trying to send message larger than max (\(byteCount) vs. \
                    \(Self.maxMessageBytes))
                    """)
            cancelAtThread(
                request, RequestFailure(error, detail: "read fewer keys at once with a limit"))
            return
        }
        measured?(request, byteCount)
        range.outlet.connection.beginMessage(range.outlet.stream, byteCount: byteCount)
        readOn(request)
    }

    private func end(_ request: RequestID, _ failure: RequestFailure?) {
        _ = remove(request)
        ended?(request, failure)
    }

    private func cancelAtThread(_ request: RequestID, _ failure: RequestFailure) {
        thread.submit { $0.end(request) }
        end(request, failure)
    }

    private static func detail(_ error: EtcdError) -> String {
        switch error {
        case .compacted:
            """
            a compaction overtook the range while its client was reading it; read it again, or in \
            parts with a limit
            """
        case .tooManyRequests:
            """
            sorted ranges refer to \(RangeReaders.maxSortedKeys) keys already; try again later, or \
            read in the order of keys
            """
        default: ""
        }
    }

    // MARK: - All of them

    /// A range counts until the last of it is at the socket. What the socket holds is its
    /// connection's, and a busy connection always holds something.
    private func forgetLeft() {
        leaving.removeAll { outlet in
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

    /// Ends what takes too long, and lets go of the newest view while all clients are slow.
    private func sweep() {
        isSweepScheduled = false
        let now = loop.now
        forgetLeft()
        for index in leaving.indices {
            leaving[index] = looked(at: leaving[index], now)
            if leaving[index].isStalled(now) {
                leaving[index].connection.reset(leaving[index].stream)
            }
        }
        guard !open.isEmpty || !leaving.isEmpty || !sending.isEmpty else { return }
        let isIdle = !hasReadSinceSweep
        hasReadSinceSweep = false
        if isIdle { viewTakenAt = nil }
        thread.submit { $0.sweep(isIdle: isIdle) }
        for (request, range) in open {
            if !range.isReading { open[request]?.outlet = looked(at: range.outlet, now) }
            if let range = open[request], let failure = failure(of: range, now) {
                cancelAtThread(request, failure)
            }
        }
        scheduleSweep()
    }

    private func failure(of range: Open, _ now: NIODeadline) -> RequestFailure? {
        if now >= range.deadline { return RequestFailure(.deadlineExceeded) }
        // While the thread reads, it is the client that waits.
        if !range.isReading, range.outlet.isStalled(now) {
            return RequestFailure(
                .tooManyRequests,
                detail: "the client has taken nothing of a large range for a minute")
        }
        if range.isSorted, now - range.startedAt > Self.sortedLimit {
            return RequestFailure(
                .tooManyRequests,
                detail: """
                    the client took more than a minute for a large sorted range; read in the order \
                    of keys
                    """)
        }
        return nil
    }
}
