import ArgumentParser
import EtcdWire

/// A lease ID in etcdctl's format: hexadecimal, without a prefix.
struct LeaseText: ExpressibleByArgument, Equatable, CustomStringConvertible {
    let id: Int64

    init(_ id: Int64) {
        self.id = id
    }

    init?(argument: String) {
        let digits = argument.hasPrefix("0x") ? argument.dropFirst(2) : argument[...]
        guard let id = UInt64(digits, radix: 16), !digits.hasPrefix("+") else { return nil }
        self.id = Int64(bitPattern: id)
    }

    var description: String { Self.hex(id) }

    /// Formats an ID with sixteen digits.
    static func hex(_ id: Int64) -> String { leaseText(id) }
}
