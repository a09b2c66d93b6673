import EtcdWire
import KVClient
import Synchronization

/// Publishes a subscriber's status under a lease, so that it expires soon after the process stops.
///
/// Operators wait for these statuses before they promote a rollout. The subscriber reports on a
/// revision some time after receiving it, so the reporter remembers which rollouts contributed to
/// each delivery. Otherwise a late report could approve or stop a rollout that the subscriber has
/// not tried. A failure is also written to a key without a lease, so that the rollout stays stopped
/// if the subscriber then exits.
public actor SubscriberStatusReporter {
    /// What the subscriber knows about its program at present.
    package struct Program: Sendable {
        package var isReady: Bool = true
        package var isInApplication: Bool = false
        package var isIdle: Bool = false
        /// A job takes no change, so it has no status for anybody to wait for. Its failure with staged
        /// values still stops their rollout.
        package var isJob: Bool = false
        package var blocked: BlockedKeys?
        package var comparison: StagedChange.Comparison = { $0 != $1 }
        /// Whether it still uses an old value of a setting that the second variant changes.
        package var isOutdated: StagedChange.Comparison = { _, _ in false }
    }

    /// The TTL of the lease.
    package static let ttlSeconds: Int64 = 15

    private let client: KVClient
    private var report: SubscriberStatus
    private let publisher: StatusPublisher
    /// False until the first report, or the first staged values.
    private var isPublished: Bool = false
    private var isRetired: Bool = false
    private let program: Mutex<Program> = Mutex(Program())
    private var changes: [StagedChange] = []
    private var isRangeEmptied: Bool = false
    /// The staged keys at the latest delivery of changes.
    package private(set) var stagedKeys: StagedKeys = .init()
    /// A revision that was delivered to the subscriber, and the rollouts that contributed to it.
    private struct Delivery {
        var revision: Int64
        var rollouts: Set<DeliveredRollout>
    }
    /// The deliveries, oldest first. The first is the one in use.
    private var deliveries: [Delivery] = []
    /// The rollouts that the subscriber has applied. A later failure is not attributed to them.
    private var accepted: Set<DeliveredRollout> = []
    /// Bounds the deliveries of a subscriber that never reports an applied revision.
    private static let maximumDeliveries = 1_000
    /// A lost failure report would let a bad rollout continue, so it is attempted this many times.
    private static let failureReportAttempts = 10

    /// Creates a reporter.
    ///
    /// - Parameters:
    ///   - client: the client that writes the reports.
    ///   - subscriber: the identity to report for.
    ///   - range: the key prefix, which identifies the configuration to operators.
    public init(_ client: KVClient, of subscriber: Subscriber, range: String) {
        self.init(client, range: range, before: [], StatusPublisher(client, of: subscriber))
    }

    /// Creates a reporter for one of a program's prefixes.
    ///
    /// - Parameter later: the prefixes that take precedence.
    package init(
        _ client: KVClient, range: String, before later: [String], _ publisher: StatusPublisher
    ) {
        self.client = client
        self.publisher = publisher
        var status = SubscriberStatus(subscriber: publisher.subscriber, range: range)
        status.laterPrefixes = later
        status.process =
            HostName.current + ":" + String(UInt32.random(in: 0x1000_0000...UInt32.max), radix: 16)
        report = status
    }

    /// Creates a reporter for one of an agent's ranges and readers. A node's name identifies its
    /// agent, so the status of a restarted agent replaces its predecessor's.
    package init(
        _ client: KVClient, range: String, isKey: Bool = false, reader: String,
        _ publisher: StatusPublisher
    ) {
        self.client = client
        self.publisher = publisher
        var status = SubscriberStatus(subscriber: publisher.subscriber, range: range)
        status.isKey = isKey
        status.reader = reader
        report = status
    }

    /// Records what the subscriber follows, so that no operator waits for it to apply other keys.
    func recordRange(_ range: KeyRange) {
        if case .key = range { report.isKey = true }
    }

    func recordStaged(_ keys: StagedKeys) { stagedKeys = keys }

    func recordChanges(_ new: [StagedChange]) {
        guard new != changes else { return }
        changes = new
        refresh()
    }

    func recordEmptiedRange(_ isEmptied: Bool) {
        isRangeEmptied = isEmptied
        refresh()
    }

    /// The start of the status's key, which is the same in every process.
    package var keyPrefix: [UInt8] {
        StatusKey.bytes(name: report.subscriber.name, label: report.label)
    }

    /// The next report or `refresh` publishes the result.
    package nonisolated func describeProgram(_ update: @Sendable (inout Program) -> Void) {
        program.withLock { update(&$0) }
    }

    /// Updates a published status in the background.
    package func refresh() {
        guard isPublished else { return }
        let published: SubscriberStatus = report
        assessProgram()
        if report != published { publisher.declare(report) }
    }

    /// Like `refresh`, but also says why a revision is not applied. An empty text withdraws that.
    package func reportObstacle(_ text: String, at revision: Int64) {
        let published: SubscriberStatus = report
        report.obstacle = revision > report.revision ? text : ""
        if !report.obstacle.isEmpty {
            report.triedRevision = revision
        } else if report.failureReason.isEmpty {
            report.triedRevision = 0
        }
        guard isPublished else { return }
        assessProgram()
        if report != published { publisher.declare(report) }
    }

    private func assessProgram() {
        let program: Program = program.withLock { $0 }
        var unaffectedBy: [Int64] = []
        var unreadRollouts: [Int64] = []
        var unusedKeys: [[UInt8]] = []
        for change in changes {
            if !program.comparison(change.stable, change.staged) {
                unaffectedBy.append(change.rollout)
            } else if change.isSelected, program.isOutdated(change.stable, change.staged) {
                unreadRollouts.append(change.rollout)
            } else {
                unusedKeys += change.unusedKeys(program.comparison)
            }
        }
        report.appliedRollouts = Set(accepted.map(\.revision)).subtracting(unreadRollouts).sorted()
        report.unaffectedBy = unaffectedBy
        report.unreadRollouts = unreadRollouts
        report.unusedKeys = unusedKeys.sorted { $0.lexicographicallyPrecedes($1) }
        report.isUnready = report.isInRollout && (!program.isReady || isRangeEmptied)
        report.isInApplication = program.isInApplication
        report.isIdle = program.isIdle
        report.isApplying = deliveries.count > 1 && !program.isInApplication
        report.isTrying = deliveries.dropFirst().contains { !$0.rollouts.isEmpty }
        report.blocked = report.triedRevision > 0 ? program.blocked : nil
    }

    /// Records a delivery to the subscriber.
    ///
    /// - Parameter hasChanges: whether any value changed. If not, the subscriber has already
    ///   applied these values.
    func recordDelivery(_ revision: Int64, rollouts: Set<DeliveredRollout>, hasChanges: Bool) async
    {
        // A canary that never becomes ready has nothing to report, but a wait must know of it.
        if !isPublished, !rollouts.isEmpty { beginPublishing() }
        let haveRolloutsChanged = deliveries.last.map { $0.rollouts != rollouts } ?? false
        if hasChanges || deliveries.isEmpty {
            deliveries.append(Delivery(revision: revision, rollouts: rollouts))
            if deliveries.count > Self.maximumDeliveries { deliveries.removeFirst() }
            refresh()
        } else {
            deliveries[deliveries.count - 1].rollouts = rollouts
        }
        // The subscriber may still be applying the previous delivery.
        guard !hasChanges, haveRolloutsChanged, deliveries.count == 1,
            report.revision >= deliveries[0].revision,
            report.failureReason.isEmpty
        else { return }
        // A failure is retried in the background.
        try? await reportApplied(revision: revision)
    }

    /// Returns the rollouts that were delivered with a revision, and discards earlier deliveries.
    private func takeRollouts(at revision: Int64) -> Set<DeliveredRollout> {
        deliveries.removeFirst(deliveries.lastIndex { $0.revision <= revision } ?? 0)
        return deliveries.first?.rollouts ?? []
    }

    /// Reports that the subscriber has applied a revision.
    public func reportApplied(revision: Int64) async throws(KVClientError) {
        try await reportApplied(revision: revision, rollouts: takeRollouts(at: revision))
    }

    /// Reports an applied revision, and the rollouts that contributed to it.
    package func reportApplied(
        revision: Int64, rollouts: Set<DeliveredRollout>
    ) async throws(KVClientError) {
        report.revision = revision
        report.failureReason = ""
        report.obstacle = ""
        report.triedRevision = 0
        accepted = rollouts
        report.isInRollout = !accepted.isEmpty
        try await publish()
    }

    /// Reports that the subscriber cannot apply a revision and keeps its previous configuration.
    /// The rollouts that were new in that revision stop, unless they continue on failure. Rollouts
    /// that it had already applied are not blamed for later changes.
    ///
    /// - Parameters:
    ///   - reason: the cause, which operators see.
    ///   - revision: the revision that failed; by default, the latest delivered.
    public func reportFailure(
        _ reason: String, at revision: Int64 = .max
    ) async throws(KVClientError) {
        report.failureReason = reason.isEmpty ? "no reason was given" : reason
        report.triedRevision =
            revision == .max ? max(deliveries.last?.revision ?? 0, report.revision) : revision
        let rollouts = takeRollouts(at: revision)
        report.isInRollout = !rollouts.isEmpty
        let isLater = deliveries.first.map { $0.revision > report.revision } ?? false
        let suspects = rollouts.subtracting(accepted)
        // A subscriber can also discover late that an applied configuration does not work.
        for rollout in suspects.isEmpty && !isLater ? rollouts : suspects {
            try await writeFailure(rollout)
        }
        try await publish()
    }

    private func writeFailure(_ rollout: DeliveredRollout) async throws(KVClientError) {
        let refusal = RolloutFailure(rollout: rollout.revision, reason: report.failureReason)
        let key = Rollout.failureKey(rollout.prefix, subscriber: report.subscriber.name)
        var tries = 0
        while true {
            tries += 1
            do throws(KVClientError) {
                try await client.put(key, refusal.stored)
                return
            } catch {
                guard error.isRetryable, tries < Self.failureReportAttempts, !Task.isCancelled
                else {
                    throw error
                }
                try? await Task.sleep(for: .seconds(1))
            }
        }
    }

    /// Removes the status immediately. Call this when the subscriber shuts down.
    public func end() async {
        isPublished = false
        await publisher.remove(report.key)
    }

    /// Like `end`, but a late report does not bring the status back.
    package func setRetired(_ isRetired: Bool) async {
        self.isRetired = isRetired
        if isRetired { await end() }
    }

    private func publish() async throws(KVClientError) {
        beginPublishing()
        try await publisher.settle(report.key)
    }

    /// Writes the status in the background, unless the subscriber is retired or a job. Before the
    /// first report, it tells a wait that the subscriber is starting.
    package func beginPublishing() {
        guard !isRetired, !program.withLock(\.isJob) else { return }
        isPublished = true
        assessProgram()
        publisher.declare(report)
    }
}
