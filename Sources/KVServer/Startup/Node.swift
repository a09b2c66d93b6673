import Glibc
import KVCore
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// All components of a running member, on one event loop.
///
/// `@unchecked Sendable`: created and used only on its loop. Other threads hop onto the loop.
final class Node: @unchecked Sendable {
    private let configuration: ServerConfiguration
    private let loop: SocketLoop
    private let logger: Logger
    private let exit: ExitCode
    private let logWriter: LogWriter
    private let backgroundDisk: DiskThread
    private let snapshotDisk: DiskThread
    private let audit: AuditLog?
    private let peers: PeerNetwork
    private let replica: ReplicaLoop
    private let host: HostMonitor
    private let scrubber: Scrubber
    private let requestObserver: RequestObserver
    private let clients: ClientListener
    private let fenceReceiver: FenceReceiver
    private var fenceSender: FenceSender?
    private var duplicateBootstrapDetector: DuplicateBootstrapDetector?
    private let certificates: PeerCertificateMonitor
    private var isStopping = false

    /// How long a stopping member waits for its last audit lines to be written.
    private static let auditCloseLimit: TimeAmount = .seconds(1)

    /// How long it waits at least for the last check of its files, and how much longer for a repair.
    private static let lastCheckLimit: TimeAmount = .seconds(1)
    private static let repairLimit: TimeAmount = .seconds(60)

    /// The `nice` value of threads for snapshots and large ranges, which yield to latency-sensitive
    /// work.
    static let bulkNiceness: Int32 = 10

    init(
        configuration: ServerConfiguration, recovered: RecoveredReplica, boot: UInt64,
        applyRecord: ApplyRecord, openFiles: OpenFiles, security: ConnectionSecurity,
        loop: SocketLoop, logger: Logger,
        exit: ExitCode
    ) {
        self.configuration = configuration
        self.loop = loop
        self.logger = logger
        self.exit = exit
        let directory = configuration.dataDirectory
        logWriter = LogWriter(directory: directory, loop: loop, logger: logger)
        backgroundDisk = DiskThread(directory: directory)
        snapshotDisk = DiskThread(directory: directory, isBulk: true)
        var generator = SystemRandomNumberGenerator()
        let identity = recovered.identity
        audit = configuration.audit.map {
            AuditLog($0, clusterID: identity.clusterID, loop: loop, logger: logger)
        }
        peers = PeerNetwork(
            identity: identity, incarnation: boot, settings: configuration.replica, loop: loop,
            security: security, directory: directory, readDisk: backgroundDisk, logger: logger)
        replica = ReplicaLoop(
            recovered: recovered, configuration: configuration,
            attributes: MemberAttributes(
                id: identity.memberID, name: configuration.name,
                clientURLs: configuration.advertiseClients,
                directoryID: identity.directoryID.bytes),
            boot: boot, seed: generator.next(), applyRecord: applyRecord, peers: peers,
            logWriter: logWriter, backgroundDisk: backgroundDisk,
            snapshotDisk: snapshotDisk, audit: audit, loop: loop, logger: logger
        ) { failure in
            logger.critical("stopping: \(failure)")
            if case .log = failure { applyRecord.recordOrderlyStop() }
            exit.set(ExitStatus(failure).rawValue)
        }
        let files = DirectoryMonitor(
            directory: directory, replica: replica, loop: loop, thread: backgroundDisk,
            logger: logger)
        scrubber = Scrubber(
            directory: directory, replica: replica, monitor: files, loop: loop,
            thread: snapshotDisk, logger: logger)
        host = HostMonitor(
            directory: directory, openFiles: openFiles,
            lastBackup: LastBackup(
                of: identity, directory: directory, thread: backgroundDisk, logger: logger),
            loop: loop, thread: backgroundDisk, files: files
        ) { [logWriter] in logWriter.syncTimes.microseconds() }
        host.certificates = { security.expiries }
        requestObserver = RequestObserver(
            counts: replica.requestCounts, slowCall: configuration.slowRequestThreshold,
            tracer: configuration.tracing.map {
                Tracer(
                    $0, loop: loop, exporter: TraceExporter($0, logger: logger),
                    seed: generator.next())
            }, logger: logger
        ) { [replica] in replica.steps(of: $0, from: $1, to: $2) }
        clients = ClientListener(
            replica: replica, host: host, journal: requestObserver,
            metrics: MemberMetrics(
                replica: replica, peers: peers, host: host, logWriter: logWriter,
                tracer: requestObserver.tracer),
            configuration: configuration, openFiles: openFiles, security: security.clients,
            loop: loop, logger: logger)
        fenceReceiver = FenceReceiver(
            clusterID: identity.clusterID, directory: directory, replica: replica, peers: peers,
            logger: logger)
        certificates = PeerCertificateMonitor(security) { [replica] in replica.status }
        peers.fence = fenceReceiver.respond
        host.addClusterDetails = { [unowned self] details in
            let status: MemberStatus = self.replica.status
            details.isDiskStalled = status.isDiskStalled
            details.isDiskFull = status.isDiskFull
            details.isRepairing = self.replica.isRepairing
            details.erasure = files.erasure
            details.auditLogFailure = audit?.failure
            details.duplicateBootstrap = duplicateBootstrapDetector?.notice
            details.isDialedWithTLS = duplicateBootstrapDetector?.isDialedWithTLS ?? false
            details.restoreMinority = peers.restore?.minorityWarning
            details.isBehind = self.replica.lagReason != nil
            details.addPlacement(self.replica, peers)
            details.storeID = peers.store.id
            details.plaintextListenURLs = configuration.plaintextListenURLs
            details.acceptsAnyPeer = configuration.tls.members?.verifiesPeer == false
            details.unfencedMembers = fenceSender?.unconfirmed ?? []
            peers.origin?.add(to: &details)
            details.peerCertificateProblem = certificates.problem
            details.unusableTLSFile = security.fileError?.description
        }
        let replica = replica
        peers.deliver = { event in replica.submit(event) }
        peers.directoryRecord = { member in replica.directoryRecord(of: member) }
        peers.isContradicted = { record in replica.isContradicted(by: record) }
        peers.isOnlyVoter = { replica.isOnlyVoter }
        peers.suspend = { peer in replica.suspend(untilConnectedTo: peer) }
        peers.wasRemoved = { [unowned self] in
            // Exit successfully, because a restart would change nothing. The delay lets peers learn
            // of the removal.
            logger.notice(
                """
                this member was removed from the cluster and is stopping; its data directory is \
                obsolete. To run a member here again, remove the directory and add a new member
                """, metadata: ["directory": "\(directory)"])
            loop.scheduleTask(in: .seconds(1)) { self.shutDown(limit: .zero) }
        }
        peers.onRecord = { member in
            (replica.directoryID(of: member), replica.status.leader != nil)
        }
        peers.heardMembers = { replica.heardMembers }
        peers.ownErasure = { files.erasure }
        replica.foundStaleDirectory = { [unowned self] in
            keepStopped(
                .directory(
                    "a peer has shown that the data directory is not this member's newest",
                    remedy: """
                        restore the newest directory, or replace the member with `kvctl member \
                        replace NAME`. Keep this directory if clients wrote to it
                        """))
        }
        logWriter.completed = { completion in replica.submit(.diskCompleted(completion)) }
    }

    /// Starts coordinating with other members that may also have been restored. Call it before
    /// `start`.
    func coordinate(_ restore: RestoreRecord, plan: FencingPlan?, dialer: PeerDialer) {
        peers.restore = RestoreCoordinator(
            restore, superseding: plan?.sourceClusterID, directory: configuration.dataDirectory,
            replica: replica, dialer: dialer,
            logger: logger
        ) { [loop, exit] in
            // Restart only after the response that notifies the winner has been sent.
            loop.execute { exit.set(ExitCode.restart) }
        }
    }

    /// Resumes fencing from the state in the data directory. Call it before `start`.
    func resumeFencing(_ fence: Fence?, plan: FencingPlan?, dialer: PeerDialer) {
        if let fence { fenceReceiver.resume(fence) }
        fenceSender = plan.map {
            FenceSender(
                $0, clusterID: replica.status.clusterID, directory: configuration.dataDirectory,
                dialer: dialer, logger: logger)
        }
    }

    /// Shares the cluster's origin with peers and clients. Call it before `start`.
    func exchangeOrigin(isRestored: Bool, plan: FencingPlan?, dialer: PeerDialer) {
        peers.origin = OriginExchange(
            identity: replica.identity, isRestored: isRestored, plan: plan,
            directory: configuration.dataDirectory, dialer: dialer, logger: logger)
    }

    /// Watches for a cluster that has another member at this address. Call it before `start`.
    func detectDuplicateBootstrap(
        _ restore: RestoreMark?, isUnused: Bool, plan: FencingPlan?, dialer: PeerDialer
    ) {
        let detector = DuplicateBootstrapDetector(
            replica: replica, restore: restore, isUnused: isUnused,
            superseding: plan?.sourceClusterID,
            dialer: dialer, logger: logger
        ) { [unowned self] error in
            keepStopped(error)
            logger.critical("stopping: \(error)")
            exit.set(error.exitStatus.rawValue)
        }
        duplicateBootstrapDetector = detector
        peers.wasRejected = detector.inquire
        peers.refusedTLS = detector.refusedTLS
    }

    /// See `SecondClusterMark`. Other members serve only through their peers, who check them again.
    private func keepStopped(_ reason: StartupError) {
        guard replica.isOnlyVoter else { return }
        var disk = PosixDisk(directory: configuration.dataDirectory)
        defer { disk.closeAll() }
        do throws(LogError) {
            let mark = try SecondClusterMark(reason, on: &disk)
            try mark.save(to: &disk)
        } catch {
            logger.error("cannot record why this member stops, so do not restart it: \(error)")
        }
    }

    /// Listens for peers and joins the cluster.
    ///
    /// - Throws: The `SocketListener` error for an address that cannot be bound, or `StartupError`
    ///   if the settings belong to another member.
    func start() throws {
        let status = replica.status
        try configuration.checkName(against: status.members, of: status.id)
        replica.submit(.start)
        peers.restore?.start()
        host.start()
        host.files.start()
        scrubber.start()
        certificates.start()
        try peers.start(listeningOn: configuration.listenPeers, status: replica.status)
    }

    /// Listens for clients. Call it after `start`.
    func serve() throws {
        duplicateBootstrapDetector?.startServing()
        try clients.listen(on: configuration.listenClients)
        try clients.listen(forHTTPOn: configuration.listenClientHTTP)
        try clients.monitoring.listen(on: configuration.listenMonitoring)
        // Only a start that succeeds may fence the source cluster.
        fenceSender?.start()
    }

    /// Shuts down gracefully: stops accepting requests, transfers leadership, finishes the accepted
    /// requests, and exits.
    func shutDown(limit: TimeAmount) {
        guard !isStopping else { return }
        isStopping = true
        clients.stopAccepting()
        replica.submit(.shuttingDown)
        // Run after the event just submitted, so that the status shows the transfer.
        loop.execute { self.waitForDrain(until: .now() + limit) }
    }

    /// Polls until leadership is transferred and all requests are complete, then closes everything.
    private func waitForDrain(until deadline: NIODeadline) {
        let status = replica.status
        // A leader without a reachable successor starts no transfer, and need not wait.
        let isFree = !status.isLeader || !status.isTransferring
        guard (isFree && clients.isIdle) || .now() >= deadline else {
            loop.scheduleTask(in: .milliseconds(2)) { self.waitForDrain(until: deadline) }
            return
        }
        clients.close()
        scrubber.close()
        host.files.close()
        awaitRepair(by: max(deadline, .now() + Self.lastCheckLimit))
    }

    /// Polls until the last check of the files has ended, and any repair that it or an earlier one has
    /// begun. The next start would refuse damaged files, or miss their entries.
    private func awaitRepair(by deadline: NIODeadline) {
        let isBusy: Bool =
            replica.isRepairing
            ? .now() < deadline + Self.repairLimit : host.files.isChecking && .now() < deadline
        guard !isBusy else {
            loop.scheduleTask(in: .milliseconds(2)) { self.awaitRepair(by: deadline) }
            return
        }
        if replica.isRepairing || host.files.isMissing {
            logger.critical(
                """
                stopping with damaged or missing files, which the next start may refuse; then replace \
                this member, or restore a backup if it is the only one
                """)
        }
        requestObserver.tracer?.export()
        host.close()
        certificates.close()
        fenceSender?.close()
        peers.close()
        closeLog(by: deadline)
    }

    /// Polls until a marker follows the last batch. Damage to that batch would otherwise look like a
    /// torn write, and lose it.
    private func closeLog(by deadline: NIODeadline) {
        guard replica.isLogSealed || .now() >= deadline else {
            loop.scheduleTask(in: .milliseconds(2)) { self.closeLog(by: deadline) }
            return
        }
        logWriter.close()
        backgroundDisk.close()
        snapshotDisk.close()
        logger.info("stopped")
        guard let audit else { return exit.set(0) }
        audit.close { [exit] in exit.set(0) }
        loop.scheduleTask(in: Self.auditCloseLimit) { [exit] in exit.set(0) }
    }
}
