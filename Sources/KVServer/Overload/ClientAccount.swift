import KVCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Tracks the memory that a member holds for one connection. It outlives the connection until the
/// connection's requests have ended. A buffer counts with its capacity.
final class ClientAccount {
    /// A request's fixed overhead: its stream, and its entries in tables and queues.
    private static let requestOverheadBytes: Int = 1 << 10

    /// Its group is the connection's most recent user, or else its address.
    @exclusivity(unchecked) private(set) var id: ClientID
    private let anonymousID: ClientID
    private let budget: MemoryBudget
    /// Nil once the connection is closed.
    @exclusivity(unchecked) private(set) var connection: (any BudgetedConnection)?
    @exclusivity(unchecked) private var socket: SocketChannel?
    let openedAt: NIODeadline
    /// Set once the member has decided to send this client away.
    var dismissal: Dismissal?
    /// The contents of the buffers at the last `measure`, which show progress.
    @exclusivity(unchecked) private(set) var bufferedBytes: (unsent: Int, partial: Int) = (0, 0)

    /// The bytes of requests in progress. These end by their deadlines, whatever the client does.
    @exclusivity(unchecked) private(set) var requestBytes: Int = 0
    @exclusivity(unchecked) private(set) var requestCount: Int = 0
    /// The bytes of partly received gRPC messages.
    @exclusivity(unchecked) private(set) var partialMessageBytes: Int = 0
    /// The bytes of partly received HTTP bodies and WebSocket messages.
    @exclusivity(unchecked) private(set) var partialBodyBytes: Int = 0
    /// The bytes of responses that the client has not read yet.
    @exclusivity(unchecked) private(set) var unsentBytes: Int = 0
    /// The bytes reserved for responses that are being produced in chunks.
    @exclusivity(unchecked) private(set) var reservedBytes: Int = 0
    /// The bytes of watch messages that have not been passed to the connection yet.
    @exclusivity(unchecked) private(set) var backlogBytes: Int = 0

    /// The time since which the budget has seen no progress on the connection's buffered input or
    /// output. Any progress resets it to the distant future.
    var stalledSince: NIODeadline = .distantFuture
    /// The time since which the connection has exceeded its share, at its client's pace.
    var slowSince: NIODeadline = .distantFuture
    /// Ends the watch streams whose client lags, if the connection can go on without them.
    var endSlowWatches: () -> Void = {}
    /// Whether the connection has ever opened a keep-alive stream.
    var renewsLeases: Bool = false
    var throttle = MemoryBudget.Throttle()

    init(number: UInt64, connection: any BudgetedConnection, budget: MemoryBudget, now: NIODeadline)
    {
        socket = connection.channel as? SocketChannel
        openedAt = now
        anonymousID = Self.id(of: connection.remoteAddress?.ipAddress, connection: number)
        id = anonymousID
        self.connection = connection
        self.budget = budget
    }

    /// Hashes are seeded for each process, so a client cannot choose another's group.
    private static func id(of group: some Hashable, connection: UInt64) -> ClientID {
        ClientID(group: UInt64(truncatingIfNeeded: group.hashValue), connection: connection)
    }

    /// Moves the connection to an authenticated user's share, or for an empty name to its address's.
    func assign(to user: [UInt8]) {
        id = user.isEmpty ? anonymousID : Self.id(of: user, connection: id.connection)
        budget.changed(self, by: 0)
    }

    var partialBytes: Int { partialMessageBytes + partialBodyBytes }
    var inputBytes: Int { requestBytes + partialBytes }
    var outputBytes: Int { unsentBytes + reservedBytes + backlogBytes }
    var heldBytes: Int { inputBytes + outputBytes }

    /// Whether reading must go on, for lease renewals or for the window updates of unsent responses.
    var mustBeRead: Bool { (renewsLeases || unsentBytes > 0) && connection?.isMultiplexed == true }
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
        requestCount &+= bytes.signum()
        budget.changed(self, by: bytes)
    }

    /// Charges part of an HTTP body or a WebSocket message, or with a negative amount releases it.
    func chargeBody(_ bytes: Int) {
        partialBodyBytes += bytes
        stalledSince = .distantFuture
        budget.changed(self, by: bytes)
    }

    /// Charges watch messages, or with a negative amount releases them.
    func chargeBacklog(_ bytes: Int) {
        backlogBytes += bytes
        if bytes < 0 { stalledSince = .distantFuture }
        budget.changed(self, by: bytes)
    }

    /// Reserves memory for a response, or with a negative amount releases it.
    func reserve(_ bytes: Int) {
        reservedBytes += bytes
        budget.changed(self, by: bytes)
    }

    /// Updates the account from the current size of the connection's buffers.
    func measure() {
        let buffered: (unsent: Int, partial: Int) = connection?.bufferedBytes ?? (0, 0)
        if buffered.unsent < bufferedBytes.unsent || buffered.partial != bufferedBytes.partial {
            stalledSince = .distantFuture
        }
        bufferedBytes = buffered
        var (unsent, partial): (Int, Int) = connection?.bufferCapacity ?? (0, 0)
        unsent += socket?.unsentCapacity ?? 0
        guard unsent != unsentBytes || partial != partialMessageBytes else { return }
        let change: Int = unsent - unsentBytes + partial - partialMessageBytes
        budget.unsentChanged(by: unsent - unsentBytes)
        unsentBytes = unsent
        partialMessageBytes = partial
        budget.changed(self, by: change)
    }

    func close() {
        connection = nil
        socket = nil
        endSlowWatches = {}
        measure()
        budget.closed(self)
    }
}
