import KVClient
import NIOCore
import Synchronization

/// Measures the agent's contact with the store's leader, with one linearizable read a second.
final class ContactProbe: Sendable {
    /// Returns nil if a leader has denied the read, which proves contact too.
    typealias Read =
        @Sendable (_ timeout: Duration) async throws(KVClientError) -> Etcd.ResponseHeader?

    enum Event: Equatable {
        /// The deadline has passed. It is repeated for as long as the outage lasts.
        case lost
        /// Another member has responded. The contact counts only after this is handled.
        case moved(isNewCluster: Bool)
        case succeeded
        case failed
    }

    private struct State {
        var contact: StoreContact
        var error: KVClientError?
        var lastHeader: Etcd.ResponseHeader?
        var nextLoss: NIODeadline = .distantPast
        var nextSuccess = ChangeSignal()

        var lossTime: NIODeadline { max(contact.deadline, nextLoss) }
    }

    private static let interval: TimeAmount = .seconds(1)
    private static let failedInterval: TimeAmount = .milliseconds(200)
    private static let timeout: TimeAmount = .seconds(2)
    /// Outlasts a failing probe and the next one. It is below `StoreContact.limitSeconds`, so that a
    /// lock holder that waits for a response still learns of an outage on time.
    private static let contactWait: TimeAmount = .seconds(4)
    /// How long a `?stale` read waits for a leader.
    private static let leaderWait: Duration = .seconds(1)

    private let now: @Sendable () -> NIODeadline
    private let read: Read
    private let state: Mutex<State>

    init(now: @escaping @Sendable () -> NIODeadline = { .now() }, read: @escaping Read) {
        self.now = now
        self.read = read
        state = Mutex(State(contact: StoreContact(start: now())))
    }

    var contact: StoreContact { state.withLock { $0.contact } }

    /// Why the last probe failed; nil if it succeeded.
    var error: KVClientError? { state.withLock { $0.error } }

    /// Counts a query's linearizable read as contact.
    func confirm(sent: NIODeadline, revision: Int64) {
        state.withLock { $0.contact.confirm(sent: sent, revision: revision) }
    }

    func checkContact() throws(ConsulError) {
        guard now() >= contact.deadline else { return }
        throw ConsulError(
            .internalServerError,
            "no contact with the store's leader for \(StoreContact.limitSeconds) s; "
                + "retry, or read with ?stale" + (error.map { ": \($0)" } ?? ""))
    }

    /// Whether a linearizable read is likely to succeed soon.
    func reachesLeader() async -> Bool {
        guard error == nil else { return false }
        do {
            _ = try await read(Self.leaderWait)
            return true
        } catch {
            return false
        }
    }

    /// Fires when the probe notices that the store is back; nil while it has contact.
    var recovery: ChangeSignal? {
        state.withLock { $0.error != nil || now() >= $0.contact.deadline ? $0.nextSuccess : nil }
    }

    /// Returns once the probe has noticed that the store is back, or has had the time to.
    ///
    /// A write cannot count as contact itself: only the probe notices another member or cluster.
    func awaitContact() async { await recovery?.wait(until: .now() + Self.contactWait) }

    /// Runs until the task is cancelled.
    func run(report: @Sendable (Event) async -> Void) async {
        while !Task.isCancelled {
            let next: NIODeadline = await probe(report: report)
            try? await Task.sleep(for: Duration(max(next - now(), .zero)))
        }
    }

    /// Probes once, and returns when the next probe is due.
    func probe(report: @Sendable (Event) async -> Void) async -> NIODeadline {
        let sent: NIODeadline = now()
        if state.withLock({ $0.error != nil && sent >= $0.lossTime }) {
            state.withLock { $0.nextLoss = sent + .seconds(StoreContact.limitSeconds) }
            await report(.lost)
        }
        // Probes and pauses end with the deadline, so that queries fail on time.
        let loss: NIODeadline = state.withLock { $0.lossTime }
        let header: Etcd.ResponseHeader?
        do throws(KVClientError) {
            header = try await read(
                Duration(loss > sent ? min(loss - sent, Self.timeout) : Self.timeout))
        } catch {
            state.withLock { $0.error = error }
            await report(.failed)
            return min(now() + Self.failedInterval, loss)
        }
        var isNewCluster: Bool = false
        if let header, let last = state.withLock({ $0.lastHeader }) {
            isNewCluster = header.clusterID != last.clusterID
            if isNewCluster || header.memberID != last.memberID {
                await report(.moved(isNewCluster: isNewCluster))
            }
        }
        let success: ChangeSignal = state.withLock { state in
            if isNewCluster { state.contact = StoreContact(start: sent) }
            state.contact.confirm(sent: sent, revision: header?.revision ?? .max)
            state.lastHeader = header ?? state.lastHeader
            state.error = nil
            return exchange(&state.nextSuccess, with: ChangeSignal())
        }
        success.fire()
        await report(.succeeded)
        return sent + Self.interval
    }
}
