import EtcdWire

/// A response too large to be built at once: of a range, a transaction, a deletion with `prev_kv`,
/// or a `ComputedResponse`. It is measured and then encoded step by step, off the event loop.
///
/// Nested messages begin with their lengths, so the first pass turns each `begin` into bytes.
public struct LargeResponse: Sendable {
    /// The result of one step.
    public typealias Step = LargeRange.Step

    private enum Part: Sendable {
        case bytes([UInt8])
        /// The `prev_kv` of a put.
        case previous(KeyVersion)
        /// The next element of `ranges`.
        case range
        case computed(ComputedResponse)
        case begin(TxnResponse.OperationKind)
        case end
    }

    /// The two responses of a transaction whose comparisons have yet to be evaluated.
    private struct Branches: Sendable {
        let success: Result<LargeResponse, EtcdError>
        let failure: Result<LargeResponse, EtcdError>
        let succeeds: @Sendable () -> Bool
    }

    /// The store's revision after the entry that this responds to; nil for a read.
    public private(set) var committedRevision: Int64?
    /// Whether any of its ranges is not in key order, and so retains its key-values until it is
    /// encoded.
    public private(set) var isSorted = false
    /// The oldest revision that it reads.
    public private(set) var revision = Int64.max
    /// The number of key-values that its sorted ranges retain.
    private(set) var heldKeys = 0

    private var branches: Boxed<Branches>?
    private var parts: [Part] = []
    private var ranges: [LargeRange] = []
    private var rangesNeedingView = 0
    private var nextPart = 0
    private var nextRange = 0
    /// The number of bytes of the next part already encoded, if that part is `bytes`.
    private var encodedCount: Int = 0
    private var isMeasured = false
    private var byteCount = 0
    /// Operations being measured: the index of each `begin`, and `byteCount` at that point.
    private var openOperations: [(part: Int, kind: TxnResponse.OperationKind, start: Int)] = []

    init(_ range: LargeRange, committedRevision: Int64? = nil) {
        self.committedRevision = committedRevision
        add(range)
    }

    init(_ txn: TxnOutcome, header: ResponseHeader, committedRevision: Int64? = nil) {
        self.committedRevision = committedRevision
        add(txn, header: header)
    }

    init(
        success: Result<LargeResponse, EtcdError>, failure: Result<LargeResponse, EtcdError>,
        succeeds: @escaping @Sendable () -> Bool
    ) {
        branches = Boxed(Branches(success: success, failure: failure, succeeds: succeeds))
        for case .success(let branch) in [success, failure] {
            isSorted = isSorted || branch.isSorted
            revision = min(revision, branch.revision)
            rangesNeedingView += branch.rangesNeedingView
        }
    }

    init(_ response: ComputedResponse) { parts = [.computed(response)] }

    private mutating func add(_ range: LargeRange) {
        parts.append(.range)
        ranges.append(range)
        rangesNeedingView += 1
        isSorted = isSorted || range.isSorted
        revision = min(revision, range.revision)
    }

    private mutating func add(_ txn: TxnOutcome, header: ResponseHeader) {
        addBytes { TxnResponse.append(header, succeeded: txn.succeeded, to: &$0) }
        for response in txn.responses {
            switch response {
            case .range, .deleteRange:
                addBytes(response.append)
                continue
            case .deferred(let range):
                parts.append(.begin(range.isDeletion ? .deleteRange : .range))
                add(range)
            case .put(let put):
                parts.append(.begin(.put))
                addBytes { PutResponse.append(ResponseHeader(revision: put.revision), to: &$0) }
                if let previous = put.previous { parts.append(.previous(previous)) }
            case .txn(let nested):
                parts.append(.begin(.txn))
                add(nested, header: ResponseHeader())
            }
            parts.append(.end)
        }
    }

    private mutating func addBytes(_ encode: (inout [UInt8]) -> Void) {
        var bytes: [UInt8] = []
        encode(&bytes)
        parts.append(.bytes(bytes))
    }

    /// Makes the response of a single range produce the messages of a `RangeStream`.
    public mutating func beginStream() {
        precondition(parts.count == 1 && ranges.count == 1, "only a range can be streamed")
        ranges[0].beginStream()
        isMeasured = true
    }

    /// Whether a later step reads from a view.
    var needsView: Bool { rangesNeedingView > 0 }

    /// Advances by about `visits` keys and `bytes` bytes. It must not be called after the last
    /// bytes.
    mutating func step(on view: StoreView?, visits: Int, bytes: Int) throws(EtcdError) -> Step {
        if let branches = branches?.value {
            self = try (branches.succeeds() ? branches.success : branches.failure).get()
            return .measuring
        }
        return isMeasured
            ? try encode(on: view, visits: visits, bytes: bytes)
            : try measure(on: view, visits: visits)
    }

    /// The whole response at once, for callers whose requests limit its size.
    public consuming func encodeAll(on view: StoreView) throws(EtcdError) -> [UInt8] {
        var message: [UInt8] = []
        while true {
            guard
                case .bytes(let bytes, let isLast) = try step(on: view, visits: 1_024, bytes: 1_024)
            else { continue }
            message += bytes
            if isLast { return message }
        }
    }

    private mutating func stepRange(
        on view: StoreView?, visits: Int, bytes: Int
    ) throws(EtcdError) -> Step {
        let neededView = ranges[nextRange].needsView
        let held = ranges[nextRange].heldKeys
        let step = try ranges[nextRange].step(
            on: neededView ? view : nil, visits: visits, bytes: bytes)
        heldKeys += ranges[nextRange].heldKeys - held
        if neededView, !ranges[nextRange].needsView { rangesNeedingView -= 1 }
        return step
    }

    private mutating func measure(on view: StoreView?, visits: Int) throws(EtcdError) -> Step {
        let firstRange = nextRange
        while nextPart < parts.count {
            switch parts[nextPart] {
            case .bytes(let bytes): byteCount += bytes.count
            case .previous(let version): byteCount += version.storage.fieldSize()
            case .range:
                guard nextRange == firstRange,
                    case .measured(let count) = try stepRange(on: view, visits: visits, bytes: 0)
                else { return .measuring }
                byteCount += count
                nextRange += 1
            case .computed(var response):
                let message = try response.step(visits: visits)
                parts[nextPart] = message.map(Part.bytes) ?? .computed(response)
                guard let message else { return .measuring }
                byteCount += message.count
            case .begin(let kind): openOperations.append((nextPart, kind, byteCount))
            case .end:
                let (part, kind, start) = openOperations.removeLast()
                let head = TxnResponse.operationHead(kind, size: byteCount - start)
                parts[part] = .bytes(head)
                byteCount += head.count
            }
            nextPart += 1
        }
        nextPart = 0
        nextRange = 0
        isMeasured = true
        return .measured(byteCount: byteCount)
    }

    private mutating func encode(
        on view: StoreView?, visits: Int, bytes limit: Int
    ) throws(EtcdError) -> Step {
        let firstRange = nextRange
        var out: [UInt8] = []
        while nextPart < parts.count {
            switch parts[nextPart] {
            case .bytes(let bytes):
                let piece = bytes.dropFirst(encodedCount).prefix(max(0, limit - out.count))
                out += piece
                encodedCount += piece.count
                guard encodedCount == bytes.count else { return .bytes(out, isLast: false) }
                encodedCount = 0
            case .previous(let version):
                guard out.count < limit else { return .bytes(out, isLast: false) }
                version.storage.appendKeyValue(2, to: &out)
            case .range:
                guard nextRange == firstRange, out.count < limit,
                    case .bytes(let bytes, let isLast) = try stepRange(
                        on: view, visits: visits, bytes: limit - out.count)
                else { return .bytes(out, isLast: false) }
                if out.isEmpty { out = bytes } else { out += bytes }
                guard isLast else { return .bytes(out, isLast: false) }
                nextRange += 1
            case .begin, .computed: preconditionFailure("the measuring pass left a part unresolved")
            case .end: break
            }
            nextPart += 1
        }
        return .bytes(out, isLast: true)
    }
}

extension TxnOutcome {
    /// The response of a read-only transaction; nil if `encodeResponse` can build it at once.
    public func largeResponse(_ header: ResponseHeader) -> LargeResponse? {
        isLarge ? LargeResponse(self, header: header) : nil
    }
}

extension EtcdError {
    /// A write took effect, but its response is lost. No client retries on this code.
    public static func undeliverable(committedAt revision: Int64, cause: EtcdError) -> EtcdError {
        EtcdError(
            code: .dataLoss,
            message: """
                martlet: the request was committed at revision \(revision), but its response \
                cannot be delivered (\(cause.message)); do not repeat it
                """)
    }
}
