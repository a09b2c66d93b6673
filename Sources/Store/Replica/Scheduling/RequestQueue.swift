import KVCore
import MartletRaftCore

/// Admitted requests that wait for their turn: reads for the `TurnBudget`, writes for their window.
///
/// Clients take turns in each lane. A request enters only if it cannot run at once, and leaves
/// when it runs, when its client cancels it, or at its deadline.
struct RequestQueue: ~Copyable {
    enum Lane: Int, CaseIterable {
        case smallReads
        case bulkReads
        /// Reads whose response exceeded their client's share while the memory budget was full.
        case awaitingMemory
        case smallWrites
        case bulkWrites
    }

    enum Job {
        case read(PendingRead)
        case write(EntryKind, ArraySlice<UInt8>, ClientRequest, work: Int)
    }

    private struct Item {
        let request: RequestID
        let job: Job
    }

    /// What the shell has reported about its clients' memory.
    struct Clients {
        var shares = MemoryShares()
        /// Connections that must read their responses before they get more.
        fileprivate var paused: Set<ClientID> = []

        /// Returns the size of the largest response that a client gets while the budget is full.
        func allowance(of client: ClientID, _ settings: SchedulingSettings) -> Int {
            guard !paused.contains(client.connection) else { return 0 }
            return max(
                shares.share(of: client, in: settings.keptMemoryBytes), settings.minShareBytes,
                settings.smallRequestWork * Work.bytesPerUnit)
        }
    }

    /// Set by the shell while the memory budget is full.
    var isMemoryFull: Bool = false
    var clients = Clients()
    private var items: DeadlineTable<Item> = DeadlineTable(firstNumber: 1)
    private var numbers: [RequestID: UInt64] = [:]
    /// Each lane's queue of numbers in `items`. The numbers of removed requests are skipped.
    private var lanes: [FairQueue<UInt64>] = Lane.allCases.map { _ in FairQueue() }

    var count: Int { items.count }
    var nextDeadline: Microseconds { count == 0 ? .max : items.nextDeadline ?? .max }

    /// Whether a request of this client can run now, without overtaking another or exceeding the
    /// memory budget.
    @inline(__always)
    func isClear(_ lane: Lane, for client: ClientID) -> Bool {
        (count == 0 || lanes[lane.rawValue].isEmpty) && !isBlocked(lane)
            && (clients.paused.isEmpty || !clients.paused.contains(client.connection))
    }

    /// Whether `popFirst` may find a request.
    func hasTurns(in lane: Lane) -> Bool {
        count > 0 && !lanes[lane.rawValue].isEmpty && !isBlocked(lane)
    }

    private func isBlocked(_ lane: Lane) -> Bool { isMemoryFull && lane == .awaitingMemory }

    mutating func add(
        _ job: Job, to lane: Lane, request: RequestID, client: ClientID, deadline: RequestDeadline
    ) {
        let number: UInt64 = items.add(Item(request: request, job: job), deadline: deadline)
        numbers[request] = number
        lanes[lane.rawValue].append(number, for: client)
    }

    mutating func popFirst(in lane: Lane) -> (job: Job, deadline: RequestDeadline)? {
        while let number = lanes[lane.rawValue].popFirst(skipping: clients.paused.contains) {
            guard let (item, deadline) = items.take(number) else { continue }
            forget(item.request)
            return (item.job, deadline)
        }
        return nil
    }

    mutating func cancel(_ request: RequestID) {
        guard count > 0, let number = numbers[request] else { return }
        _ = items.remove(number)
        forget(request)
    }

    mutating func removeExpired(now: Microseconds) -> RequestID? {
        guard let request = items.removeExpired(now: now)?.call.request else { return nil }
        forget(request)
        return request
    }

    private mutating func forget(_ request: RequestID) {
        numbers[request] = nil
        guard count == 0 else { return }
        for index in lanes.indices { lanes[index] = FairQueue() }
    }

    mutating func pause(_ client: ClientID) { clients.paused.insert(client) }

    mutating func resume(_ client: ClientID) {
        clients.paused.remove(client)
        for index in lanes.indices { lanes[index].resume(client) }
    }
}
