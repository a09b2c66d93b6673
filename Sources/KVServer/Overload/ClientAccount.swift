import NIOCore
import Replica

/// Tracks the memory that a member holds for one connection. It outlives the connection until the
/// connection's requests have ended.
final class ClientAccount {
    /// A request's fixed overhead: its stream, and its entries in tables and queues.
    private static let requestOverheadBytes: Int = 1 << 10

    let id: ClientID
    private let budget: MemoryBudget
    /// Nil once the connection is closed.
    @exclusivity(unchecked) private(set) var connection: (any ClientConnection)?

    /// The bytes of requests in progress. These end by their deadlines, whatever the client does.
    @exclusivity(unchecked) private(set) var requestBytes: Int = 0
    /// The bytes of partly received requests.
    @exclusivity(unchecked) private(set) var partialBytes: Int = 0
    /// The bytes of responses that the client has not read yet.
    @exclusivity(unchecked) private(set) var unsentBytes: Int = 0
    /// The bytes reserved for responses that are being produced in chunks.
    private(set) var reservedBytes: Int = 0

    /// The time since which the budget has seen no progress on the connection's buffered input or
    /// output. Any progress resets it to the distant future.
    var stalledSince: NIODeadline = .distantFuture
    /// Whether the connection has ever opened a keep-alive stream.
    var renewsLeases: Bool = false
    var throttle: MemoryBudget.Throttle = MemoryBudget.Throttle()

    init(id: ClientID, connection: any ClientConnection, budget: MemoryBudget) {
        (self.id, self.connection, self.budget) = (id, connection, budget)
    }

    var inputBytes: Int { requestBytes + partialBytes }
    var outputBytes: Int { unsentBytes + reservedBytes }
    var heldBytes: Int { inputBytes + outputBytes }

    /// Whether the member as a whole is short of memory.
    var isUnderPressure: Bool { budget.isUnderPressure }
    /// Whether the connection's new requests are rejected.
    var isOverdrawn: Bool { budget.isFull && (throttle.rejectsInput || budget.isOverdrawn(self)) }
    /// Whether lease renewals are rejected too. Only the connection's own load can cause this.
    var rejectsRenewals: Bool { budget.isFull && budget.isOverdrawn(self) }

    /// Returns the charge for a request. Its bytes are held twice: as received, and as a log entry.
    static func cost(ofRequestBytes count: Int) -> Int { 2 * count + requestOverheadBytes }

    /// Charges a request, or with a negative amount releases it.
    @inline(__always)
    func chargeRequest(_ bytes: Int) {
        requestBytes += bytes
        budget.changed(self, by: bytes)
    }

    /// Reserves memory for a response, or with a negative amount releases it.
    func reserve(_ bytes: Int) {
        reservedBytes += bytes
        budget.changed(self, by: bytes)
    }

    /// Updates the account from the current size of the connection's buffers.
    func measure() {
        let (unsent, partial): (Int, Int) = connection?.bufferedBytes ?? (0, 0)
        guard unsent != unsentBytes || partial != partialBytes else { return }
        let change: Int = unsent - unsentBytes + partial - partialBytes
        if unsent < unsentBytes || partial != partialBytes { stalledSince = .distantFuture }
        budget.unsentChanged(by: unsent - unsentBytes)
        (unsentBytes, partialBytes) = (unsent, partial)
        budget.changed(self, by: change)
    }

    func close() {
        connection = nil
        measure()
        budget.closed(self)
    }
}
