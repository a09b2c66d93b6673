import NIOCore
import Replica

/// The bytes that a member holds for one connection. It outlives the connection while requests do.
final class ClientAccount {
    /// What a request costs besides its bytes: its stream, and its places in tables and queues.
    private static let requestOverheadBytes: Int = 1 << 10

    let id: ClientID
    private let budget: MemoryBudget
    /// Nil once it is closed.
    @exclusivity(unchecked) private(set) var connection: (any ClientConnection)?

    /// Requests in progress. They end by their deadlines, whatever the client does.
    @exclusivity(unchecked) private(set) var requestBytes: Int = 0
    /// Requests that have arrived in part.
    @exclusivity(unchecked) private(set) var partialBytes: Int = 0
    /// Responses that wait for the client to read.
    @exclusivity(unchecked) private(set) var unsentBytes: Int = 0
    /// Responses that are being produced piece by piece.
    private(set) var reservedBytes: Int = 0

    /// Since when the client has neither read nor sent any of what is buffered, as far as the budget
    /// has seen. The distant future after each progress.
    var stalledSince: NIODeadline = .distantFuture
    /// Whether it has ever opened a keep-alive stream.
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
    /// Whether its new requests are rejected.
    var isOverdrawn: Bool { budget.isFull && (throttle.rejectsInput || budget.isOverdrawn(self)) }
    /// Whether even its lease renewals are. Only the connection's own load causes that.
    var rejectsRenewals: Bool { budget.isFull && budget.isOverdrawn(self) }

    /// What a request is charged. Its bytes are held twice: as they came, and as a log entry.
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

    /// Takes over what the connection's buffers hold now.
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
