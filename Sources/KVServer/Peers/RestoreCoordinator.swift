import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Exchanges restore records with the other initial members until all of them have joined.
///
/// `@unchecked Sendable`: used on its loop only.
final class RestoreCoordinator: @unchecked Sendable {
    /// How often the replica's progress is examined.
    private static let pollInterval = TimeAmount.milliseconds(50)
    /// The delay between a member's response and the next request to it.
    private static let requestInterval = TimeAmount.milliseconds(250)

    private var session: RestoreSession
    private var disk: PosixDisk
    private let replica: ReplicaLoop
    private let dialer: PeerDialer
    private let logger: Logger
    private let yielded: () -> Void
    private var gate = RestoreGate()
    private var nextRequest: [Endpoint: NIODeadline] = [:]
    private var isPollScheduled = false
    private var isClosed = false

    /// - Parameters:
    ///   - source: The cluster that this member fences, if any.
    ///   - yielded: Called once, when the member has durably yielded to another member's restore.
    init(
        _ record: RestoreRecord, superseding source: UInt64?, directory: String,
        replica: ReplicaLoop, dialer: PeerDialer,
        logger: Logger, yielded: @escaping () -> Void
    ) {
        let wait = Microseconds(dialer.timeouts.election.nanoseconds / 1_000)
        session = RestoreSession(record, startupDeadline: replica.now + wait, superseding: source)
        disk = PosixDisk(directory: directory)
        self.replica = replica
        self.dialer = dialer
        self.logger = logger
        self.yielded = yielded
    }

    /// Whether this member's restore is still active, as opposed to yielding to another.
    var isActive: Bool { session.arbiter.record.phase == .active }

    var minorityWarning: String? { session.arbiter.minorityWarning(now: replica.now) }

    /// Starts the exchange. Call it before the replica gets its first request.
    func start() { poll() }

    func close() { isClosed = true }

    func respond(to inquiry: RestoreInquiry) -> RestoreRecord? {
        switch inquiry {
        case .admission(let clusterID, let member):
            return step(.admission(clusterID: clusterID, member: member))
        case .exchange(let record):
            // Accept records only from initial members, not from another cluster that lists this
            // member's URL.
            let urls = Set(record?.own?.urls ?? [])
            if let record,
                let index = session.durable.members.firstIndex(where: {
                    !urls.isDisjoint(with: $0.urls)
                })
            {
                step(.record(record, from: index))
            } else {
                step(.poll)
            }
            return session.durable
        }
    }

    private func poll() {
        isPollScheduled = false
        step(.poll)
        guard !isClosed else { return }
        for index in session.arbiter.membersToAsk {
            for endpoint in Endpoint.all(session.durable.members[index].urls)
            where nextRequest[endpoint, default: .distantPast] <= .now() {
                nextRequest[endpoint] = .distantFuture
                query(endpoint, at: index).whenSuccess { [self] input in
                    nextRequest[endpoint] = .now() + Self.requestInterval
                    if let input { step(input) }
                }
            }
        }
    }

    /// Requests an initial member's restore record or, if it has none, its cluster ID.
    private func query(_ endpoint: Endpoint, at index: Int) -> EventLoopFuture<
        RestoreSession.Input?
    > {
        RestoreInquiry.exchange(session.durable).send(to: endpoint, by: dialer)
            .flatMap { [dialer] response in
                guard response.isReachable, response.record == nil else {
                    return dialer.loop.makeSucceededFuture(
                        response.record.map { .record($0, from: index) })
                }
                return JoinInquiry.clusterID(of: endpoint, by: dialer).map { clusterID in
                    clusterID.map { .cluster($0, from: index) }
                }
            }
    }

    @discardableResult
    private func step(_ input: RestoreSession.Input) -> RestoreRecord? {
        guard !isClosed else { return nil }
        var result: RestoreRecord?
        do throws(LogError) {
            result = try replica.step(&session, input, disk: &disk)
        } catch {
            logger.error("cannot save the restore state; retrying: \(error)")
        }
        report(replica.restoreGate)
        if session.durable.phase == .yielded {
            close()
            yielded()
        } else if !isPollScheduled,
            !session.arbiter.membersToAsk.isEmpty || session.arbiter.record != session.durable
        {
            isPollScheduled = true
            dialer.loop.scheduleTask(in: Self.pollInterval) { self.poll() }
        }
        return result
    }

    private func report(_ gate: RestoreGate) {
        guard gate != self.gate else { return }
        self.gate = gate
        let text = gate.notice ?? "the restored cluster accepts requests"
        logger.log(level: gate.isConflict ? .error : .notice, "\(text)")
        if let minorityWarning { logger.warning("\(minorityWarning)") }
        ServiceManager.notify("STATUS=\(gate.notice ?? "serving")")
    }
}
