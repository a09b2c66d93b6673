import MartletRaftCore
import NIOCore

/// The span of a traced request that is still in progress.
struct OpenSpan: Sendable {
    var traceID: TraceID
    var spanID: UInt64
    /// The parent span; nil if the trace begins with this request.
    var parentID: UInt64?
    /// The start, in nanoseconds of the system clock.
    var begin: UInt64
}

/// Samples requests for tracing and batches their spans for export.
///
/// Spans that do not fit in the queue are dropped and counted, so an unreachable collector does not
/// affect clients.
///
/// `@unchecked Sendable`: used on the member's event loop only.
final class Tracer: @unchecked Sendable {
    private let settings: TraceSettings
    private let loop: any EventLoop
    private let exporter: TraceExporter
    private var random: RandomStream
    private var batched: [TracedRequest] = []
    /// The number of spans in the current batch, and in exports that have not completed.
    private var batchedSpans = 0
    private var exportingSpans = 0
    private var flush: Scheduled<Void>?
    private(set) var exportedSpans: UInt64 = 0
    private(set) var droppedSpans: UInt64 = 0

    init(_ settings: TraceSettings, loop: any EventLoop, exporter: TraceExporter, seed: UInt64) {
        self.settings = settings
        self.loop = loop
        self.exporter = exporter
        random = RandomStream(seed: seed)
    }

    /// Opens a span for a request. Returns nil if the request is not sampled.
    ///
    /// - Parameter parent: The request's `traceparent` header.
    func begin(parent text: String?) -> OpenSpan? {
        let parent = text.flatMap(TraceParent.init)
        let traceID = parent?.traceID ?? TraceID(high: random.next(), low: random.next() | 1)
        guard settings.sampler.samples(traceID, parent) else { return nil }
        return OpenSpan(
            traceID: traceID, spanID: random.next() | 1, parentID: parent?.spanID,
            begin: NIODeadline.now().uptimeNanoseconds)
    }

    /// Closes a request's span and adds it to the batch.
    func end(_ call: FinishedRequest, _ span: OpenSpan) {
        let spanCount = 1 + call.steps.count
        guard batchedSpans + exportingSpans + spanCount <= settings.maxQueuedSpans else {
            droppedSpans += UInt64(spanCount)
            return
        }
        let stepIDs = call.steps.map { _ in random.next() | 1 }
        batched.append(TracedRequest(call: call, open: span, stepIDs: stepIDs))
        batchedSpans += spanCount
        if batchedSpans >= settings.batchSpans {
            export()
        } else if flush == nil {
            flush = loop.scheduleTask(in: settings.batchDelay) { [unowned self] in export() }
        }
    }

    /// Exports the current batch.
    func export() {
        flush?.cancel()
        flush = nil
        guard !batched.isEmpty else { return }
        let spanCount = batchedSpans
        let batch = batched
        batched = []
        batchedSpans = 0
        exportingSpans += spanCount
        exporter.export(batch).hop(to: loop).whenComplete { [self] result in
            exportingSpans -= spanCount
            let rejected =
                switch result {
                case .success(let count): min(Int(clamping: count), spanCount)
                case .failure: spanCount
                }
            exportedSpans += UInt64(spanCount - rejected)
            droppedSpans += UInt64(rejected)
        }
    }
}
