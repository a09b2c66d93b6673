import EtcdWire
import MartletRaftCore
import MartletReplica

/// The state stored with each gRPC stream: its method, and a number whose meaning depends on the
/// method's handler.
struct StreamTag {
    let method: RPCMethod
    let number: UInt64

    init(_ method: RPCMethod, _ number: UInt64 = 0) {
        self.method = method
        self.number = number
    }

    init(bits: UInt64) {
        guard let method = RPCMethod(rawValue: UInt8(truncatingIfNeeded: bits)) else {
            preconditionFailure("a stream tag must contain a valid method")
        }
        self.init(method, bits >> 8)
    }

    /// The packed tag, with the method in the low byte. The number is a counter or a timeout, so it
    /// never needs the 8 bits that are shifted out.
    var bits: UInt64 { number << 8 | UInt64(method.rawValue) }
}

/// The progress of a unary request, stored as the number in its stream's tag.
enum UnaryStage {
    /// The message has not arrived yet. The timeout is nil if the client set none.
    case begun(timeoutMicroseconds: Microseconds?)
    /// The request was submitted to the replica.
    case submitted(RequestID)

    /// Timeouts of this many microseconds (about 570 years) or more are treated as no timeout.
    private static let noTimeout: UInt64 = 1 << 54

    init(_ number: UInt64) {
        let value = number >> 1
        if number & 1 == 1 {
            self = .submitted(value)
        } else {
            self = .begun(timeoutMicroseconds: value == Self.noTimeout ? nil : value)
        }
    }

    var number: UInt64 {
        switch self {
        case .begun(let timeout): min(timeout ?? Self.noTimeout, Self.noTimeout) << 1
        case .submitted(let request): request << 1 | 1
        }
    }
}
