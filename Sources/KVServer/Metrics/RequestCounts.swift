import EtcdWire
import MartletHTTP2
import NIOCore

/// Per-method counters of started and ended requests, and latency histograms of unary ones.
///
/// Each method has a row of counters at a fixed offset. Counting a request takes 54 instructions in
/// total, half a percent of the fastest request. Every started request is counted as ended exactly
/// once, so the difference is the number in progress.
///
/// Used on the event loop only.
final class RequestCounts {
    /// The buckets' upper bounds in seconds, the same as etcd's.
    static let bounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

    /// Offsets within a method's row.
    private enum Offset {
        static let started = 0
        /// The first of the counters per status code.
        static let ended = 1
        /// The first of the latency buckets, which end with an overflow bucket.
        static let buckets = ended + GRPCStatusCode.allCases.count
        static let ticks = buckets + bounds.count + 1
        static let count = ticks + 1
    }

    private let numbers: UnsafeMutablePointer<UInt64>
    private let methodCount = RPCMethod.allCases.count
    private let boundsInTicks: [UInt64]
    /// The start of the loop's current turn, in nanoseconds of the system clock.
    @exclusivity(unchecked) var turnBegan: UInt64 = 0
    /// The requests to `/health` that found the member unhealthy.
    var healthFailures: UInt64 = 0

    init() {
        let count = methodCount * Offset.count
        numbers = .allocate(capacity: count)
        numbers.initialize(repeating: 0, count: count)
        boundsInTicks = Self.bounds.map { UInt64($0 * 1e9) / UnaryRequestTag.tickNanoseconds }
    }

    deinit { numbers.deallocate() }

    private func row(_ method: RPCMethod) -> UnsafeMutablePointer<UInt64> {
        row(Int(method.rawValue))
    }

    private func row(_ number: Int) -> UnsafeMutablePointer<UInt64> {
        precondition(number < methodCount, "the method number is out of range")
        return numbers + number * Offset.count
    }

    // MARK: - Counting

    func started(_ method: RPCMethod) { row(method)[Offset.started] &+= 1 }

    /// Counts a unary request that succeeded in this turn, and returns its latency in ticks.
    func responded(_ call: UnaryRequestTag) -> UInt64 {
        let ticks = call.ticks(until: turnBegan)
        count(row(call.methodNumber), .ok, ticks: ticks)
        return ticks
    }

    /// Counts a unary replica request that ends now, and returns its latency in ticks.
    func ended(_ call: UnaryRequestTag, _ code: GRPCStatusCode) -> UInt64 {
        let ticks = call.ticks(until: NIODeadline.now().uptimeNanoseconds)
        count(row(call.methodNumber), code, ticks: ticks)
        return ticks
    }

    /// Counts the end of a stream, or of a request that was served immediately.
    func ended(_ method: RPCMethod, _ code: GRPCStatusCode) {
        count(row(method), code, ticks: 0)
    }

    private func count(
        _ row: UnsafeMutablePointer<UInt64>, _ code: GRPCStatusCode, ticks: UInt64
    ) {
        row[Offset.ended + code.rawValue] &+= 1
        row[Offset.ticks] &+= ticks
        var bucket = 0
        while bucket < boundsInTicks.count, ticks > boundsInTicks[bucket] { bucket += 1 }
        row[Offset.buckets + bucket] &+= 1
    }

    // MARK: - Reading

    func startedCount(_ method: RPCMethod) -> UInt64 { row(method)[Offset.started] }

    func endedCount(_ method: RPCMethod, _ code: GRPCStatusCode) -> UInt64 {
        row(method)[Offset.ended + code.rawValue]
    }

    func latencies(_ method: RPCMethod) -> Histogram {
        let row = row(method)
        return Histogram(
            bounds: Self.bounds,
            counts: (0...Self.bounds.count).map { row[Offset.buckets + $0] },
            sum: Double(row[Offset.ticks] &* UnaryRequestTag.tickNanoseconds) / 1e9)
    }
}

/// The tag that accompanies a unary request through the replica: its stream, method and start time.
struct UnaryRequestTag {
    /// A tick is 2^14 ns. The tag's time wraps after 18 minutes, so a longer request is measured as
    /// a shorter one.
    private static let tickBits: UInt64 = 14
    static let tickNanoseconds: UInt64 = 1 << tickBits
    private static let methodBits: UInt64 = 6
    private static let streamBits: UInt64 = 32

    private static let timeShift = streamBits + methodBits

    let bits: UInt64

    init(bits: UInt64) { self.bits = bits }

    /// - Parameter began: The message's arrival time, in nanoseconds of the system clock.
    init(_ stream: StreamID, _ method: RPCMethod, began nanoseconds: UInt64) {
        bits =
            UInt64(stream.rawValue) | UInt64(method.rawValue) << Self.streamBits
            | Self.time(nanoseconds)
    }

    /// Returns the time in ticks, truncated and shifted to its position in the tag.
    private static func time(_ nanoseconds: UInt64) -> UInt64 {
        (nanoseconds >> tickBits) << timeShift
    }

    var stream: StreamID { StreamID(UInt32(truncatingIfNeeded: bits)) }

    var methodNumber: Int {
        Int(truncatingIfNeeded: bits >> Self.streamBits) & (1 << Self.methodBits - 1)
    }

    var method: RPCMethod {
        guard let method = RPCMethod(rawValue: UInt8(methodNumber)) else {
            preconditionFailure("a request tag must contain a valid method")
        }
        return method
    }

    func ticks(until nanoseconds: UInt64) -> UInt64 {
        // Both times wrap alike, so their wrapping difference is correct once the lower bits are
        // cleared.
        let began = (bits >> Self.timeShift) << Self.timeShift
        return (Self.time(nanoseconds) &- began) >> Self.timeShift
    }
}
