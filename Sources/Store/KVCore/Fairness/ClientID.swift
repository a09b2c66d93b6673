/// Identifies a client's connection. 0 is used for the server's own requests.
public typealias ClientID = UInt64

/// Time and memory are divided among groups first, and then among each group's connections. A group
/// is a user or, without a login, an address. A client's ID names both.
extension ClientID {
    /// Creates an ID from the low 24 bits of the group's hash, and the low 40 bits of the
    /// connection's number. Two groups with the same bits merely have one share between them.
    package init(group: UInt64, connection: UInt64) { self = group << 40 | connection.connection }

    /// The client's user or address.
    package var group: UInt64 { self >> 40 }

    /// The part that stays the same when a connection changes its user.
    package var connection: UInt64 { self & (1 << 40 - 1) }
}
