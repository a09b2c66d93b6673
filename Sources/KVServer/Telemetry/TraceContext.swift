import MartletRaftCore

/// The trace that a request belongs to, and its parent span (W3C Trace Context).
struct TraceParent: Equatable, Sendable {
    var traceID: TraceID
    var spanID: UInt64
    /// Whether the client records its own span.
    var isSampled: Bool

    /// Parses a `traceparent` header. Returns nil if it is invalid.
    init?(_ text: String) {
        let bytes = Array(text.utf8)
        // A later version of the format may append fields after a dash.
        let hasMoreFields: Bool = bytes.count > 55 && bytes[55] == UInt8(ascii: "-")
        guard bytes.count == 55 || hasMoreFields,
            bytes[2] == UInt8(ascii: "-"), bytes[35] == UInt8(ascii: "-"),
            bytes[52] == UInt8(ascii: "-"),
            let version = Self.number(bytes[0..<2]), version != 0xff,
            version > 0 || bytes.count == 55,
            let high = Self.number(bytes[3..<19]), let low = Self.number(bytes[19..<35]),
            high != 0 || low != 0,
            let spanID = Self.number(bytes[36..<52]), spanID != 0,
            let flags = Self.number(bytes[53..<55])
        else { return nil }
        traceID = TraceID(high: high, low: low)
        self.spanID = spanID
        isSampled = flags & 1 == 1
    }

    /// Parses hexadecimal digits, which the standard requires to be lower case.
    private static func number(_ digits: ArraySlice<UInt8>) -> UInt64? {
        var number: UInt64 = 0
        for digit in digits {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"):
                number = number << 4 | UInt64(digit - UInt8(ascii: "0"))
            case UInt8(ascii: "a")...UInt8(ascii: "f"):
                number = number << 4 | UInt64(digit - UInt8(ascii: "a") + 10)
            default: return nil
            }
        }
        return number
    }
}

/// A 128-bit trace ID, which is never zero.
struct TraceID: Equatable, Sendable, CustomStringConvertible {
    var high: UInt64
    var low: UInt64

    var bytes: [UInt8] { high.bigEndianBytes + low.bigEndianBytes }
    var description: String { high.sixteenDigits + low.sixteenDigits }
}

extension UInt64 {
    var bigEndianBytes: [UInt8] {
        stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: self >> UInt64($0)) }
    }

    /// The value as 16 hexadecimal digits, padded with zeros.
    var sixteenDigits: String {
        let digits = String(self, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}

/// Decides which requests are traced (`OTEL_TRACES_SAMPLER`).
struct TraceSampler: Equatable, Sendable {
    /// The fraction of traces to sample, from 0 to 1.
    var ratio: Double
    /// Whether the parent's sampling decision takes precedence, if there is a parent.
    var isParentBased: Bool

    func samples(_ traceID: TraceID, _ parent: TraceParent?) -> Bool {
        if isParentBased, let parent { return parent.isSampled }
        // The decision depends only on the ID, so that all participants in a trace agree.
        return Double(traceID.low >> 8) < ratio * Double(UInt64(1) << 56)
    }
}
