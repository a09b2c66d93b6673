import Glibc
import KVCore
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletRaftCore
import MartletRelease
import MartletReplica
import MartletServiceProcess
import MartletSocketTransport
import NIOCore
import Synchronization

/// The lifecycle of a kvserver process, from startup to exit.
enum Server {
    /// How long a stopping member waits for the leadership transfer and for its last responses.
    private static let shutdownTimeout = TimeAmount.seconds(2)
    private static let stopSignals = [SIGTERM, SIGINT]
    /// If the startup takes longer than this, health probes are served on the client URLs.
    private static let slowStart = TimeAmount.seconds(2)
    private static let isStopRequested = Atomic(false)

    /// Serves until SIGTERM or SIGINT, or until a fatal error.
    static func run(_ requested: ServerConfiguration, logger: Logger) throws(StartupError) {
        signal(SIGPIPE, SIG_IGN)
        let openFiles = OpenFiles.raiseLimit()
        let lock = try lock(requested.dataDirectory)
        let applyRecord = try ApplyRecord(directory: requested.dataDirectory)
        // Until the node runs there is nothing to transfer or finish, so a signal exits
        // immediately.
        let early = SignalWatch(signals: stopSignals) { _ in
            applyRecord.recordOrderlyStop()
            _exit(ExitStatus.done.rawValue)
        }
        let loop = SocketLoop(idlePolling: requested.idlePoll)
        // These stay held, so that no other process gets them before the node listens.
        let freePorts = HeldPorts(loop: loop)
        let configuration: ServerConfiguration = try requested.withFreePorts(
            heldBy: freePorts, logger: logger)
        let security = try ConnectionSecurity(
            configuration.tls, timeouts: configuration.peerTimeouts, loop: loop, logger: logger)
        let ports = HeldPorts(loop: loop)
        try ports.hold(
            configuration.listenClients + configuration.listenClientHTTP
                + configuration.listenMonitoring, logger: logger)
        let probes = StartupProbes(
            configuration, security: security, openFiles: openFiles, logger: logger)
        if let entry = applyRecord.crashLoopEntry {
            waitForOperator(entry, configuration, probes, logger)
        }
        probes.waiting("the member is starting", after: slowStart)
        let boot = UInt64.random(in: .min ... .max)
        let isUnused: Bool = hasUnusedDirectory(configuration)
        let (recovered, restore) = try recover(
            configuration, boot: boot, ports, probes, security, logger: logger)
        let (fence, fencingPlan) = try fencing(configuration, recovered.identity, restore)
        let mark: RestoreMark? = try restoreMark(
            configuration, recovered.identity, isKnownRestore: restore != nil || isUnused)
        let exit = ExitCode(loop: loop)
        let node: Node
        do {
            node = try loop.submit {
                Node(
                    configuration: configuration, recovered: recovered, boot: boot,
                    applyRecord: applyRecord, openFiles: openFiles, security: security, loop: loop,
                    logger: logger,
                    exit: exit)
            }.wait()
            // Like a single initial member, first listen for a cluster that has this member on
            // record (`DuplicateBootstrapDetector`).
            let listensFirst: Bool =
                isUnused && restore == nil && fencingPlan == nil && configuration.waitsForMembers
            try loop.submit {
                ports.release()
                probes.close()
                if let restore {
                    node.coordinate(restore, plan: fencingPlan, dialer: security.dialer)
                }
                node.resumeFencing(fence, plan: fencingPlan, dialer: security.dialer)
                node.detectDuplicateBootstrap(
                    mark, isUnused: isUnused, plan: fencingPlan, dialer: security.dialer)
                node.exchangeOrigin(
                    isRestored: mark != nil, plan: fencingPlan, dialer: security.dialer)
                try node.start()
                if !listensFirst { try node.serve() }
            }.wait()
            if listensFirst {
                if exit.isSet(within: ClusterBootstrap.listeningTime) { Glibc.exit(exit.wait()) }
                try loop.submit { try node.serve() }.wait()
            }
        } catch {
            // The entry that the node is replaying has not caused this.
            applyRecord.recordOrderlyStop()
            throw StartupError.listening(error)
        }
        let signals = SignalWatch(signals: stopSignals) { number in
            applyRecord.recordOrderlyStop()
            isStopRequested.store(true, ordering: .relaxed)
            logger.info("stopping", metadata: ["signal": "\(number)"])
            ServiceManager.notify("STOPPING=1", "STATUS=stopping")
            loop.execute { node.shutDown(limit: shutdownTimeout) }
        }
        early.cancel()
        logger.info(
            "serving",
            metadata: [
                "clients":
                    "\(configuration.listenClients.map(\.description).joined(separator: ","))",
                "peers": "\(configuration.listenPeers.map(\.description).joined(separator: ","))",
                "id": "\(String(recovered.identity.memberID, radix: 16))",
                "cluster": "\(String(recovered.identity.clusterID, radix: 16))",
                "version": "\(Release.version)", "commit": "\(Release.commit ?? "unknown")",
                "allocator": "\(Allocator.description)",
            ])
        ServiceManager.notify("READY=1", "STATUS=\(fence?.notice ?? "serving")")
        let code = exit.wait()
        signals.cancel()
        if code == ExitCode.restart {
            for number in stopSignals { signal(number, SIG_DFL) }
            FirstProcess.exitOnSignals()
            if !isStopRequested.load(ordering: .relaxed) {
                throw RestoreYield.restartProcess(halting: loop)
            }
        }
        withExtendedLifetime(lock) {}
        withExtendedLifetime(freePorts) {}
        Glibc.exit(code == ExitCode.restart ? ExitStatus.done.rawValue : code)
    }

    /// Returns whether the directory belongs to a member that has never run, as after a restore.
    private static func hasUnusedDirectory(_ configuration: ServerConfiguration) -> Bool {
        var disk = PosixDisk(directory: configuration.dataDirectory)
        defer { disk.closeAll() }
        return DirectoryContent(configuration.dataDirectory) == .member
            && (try? StartRecord.load(from: &disk))?.startIDs.isEmpty == true
    }

    /// Returns nil unless a restore has created the directory.
    private static func restoreMark(
        _ configuration: ServerConfiguration, _ identity: DirectoryIdentity, isKnownRestore: Bool
    ) throws(StartupError) -> RestoreMark? {
        try reading(configuration) { () throws(LogError) -> RestoreMark? in
            var disk = PosixDisk(directory: configuration.dataDirectory)
            defer { disk.closeAll() }
            if let mark = try RestoreMark.read(for: identity, from: &disk) { return mark }
            // Releases up to 0.6.0 do not record the source.
            let isLone: Bool = try LoneRestore.read(for: identity, from: &disk) != nil
            return isLone || isKnownRestore ? RestoreMark(identity, source: nil) : nil
        }
    }

    private static func lock(_ directory: String) throws(StartupError) -> DirectoryLock {
        do throws(DirectoryLockError) {
            return try DirectoryLock(directory: directory)
        } catch {
            throw StartupError(error.cause, remedy: error.remedy)
        }
    }

    /// Reports the entry that keeps crashing this member and waits for the operator, to avoid a
    /// crash loop.
    private static func waitForOperator(
        _ entry: UInt64, _ configuration: ServerConfiguration, _ probes: StartupProbes,
        _ logger: Logger
    ) -> Never {
        probes.waiting(
            "entry \(entry) of the log stopped this member; see the member's log for the remedy")
        logger.critical(
            """
            entry \(entry) of the log stopped this member \(ApplyRecord.maxCrashes) times; it now \
            waits without serving. Keep the data directory and report the entry. Then start a \
            release that can apply the entry, or remove this member and add it again. To retry with \
            this release, delete the file "applying"
            """,
            metadata: ["directory": "\(configuration.dataDirectory)"])
        // Otherwise systemd would time out the startup and restart the member.
        ServiceManager.notify("READY=1", "STATUS=entry \(entry) of the log stopped this member")
        while true { pause() }
    }

    /// Opens the data directory, or initializes it by bootstrapping or joining a cluster.
    private static func recover(
        _ configuration: ServerConfiguration, boot: UInt64, _ ports: HeldPorts,
        _ probes: StartupProbes, _ security: ConnectionSecurity, logger: Logger
    ) throws(StartupError) -> (RecoveredReplica, RestoreRecord?) {
        var disk = PosixDisk(directory: configuration.dataDirectory)
        let (known, restore) = try reading(configuration) {
            () throws(LogError) -> (DirectoryIdentity?, RestoreRecord?) in
            let owner = try DirectoryOwner(of: &disk)
            guard let restore = owner.restore, restore.phase == .yielded else {
                return (owner.identity, owner.restore)
            }
            disk.closeAll()
            try RestoreYield.setFilesAside(restore, in: configuration.dataDirectory, logger: logger)
            return (nil, restore)
        }
        if let known {
            let conflict: StartupError? = try reading(configuration) { () throws(LogError) in
                try configuration.refusal(of: known, restore, on: &disk)
            }
            if let conflict { throw conflict }
            try ports.hold(configuration.listenPeers, logger: logger)
        }
        var assignment: ClusterJoin.Assignment?
        if known == nil {
            var notice = WaitingNotice(probes: probes, logger: logger)
            if restore == nil { try configuration.peerURLCheck?.wait(&notice) }
            if configuration.isNewCluster, restore == nil {
                assignment = try ClusterBootstrap(
                    configuration, ports: ports, security: security, logger: logger
                ).waitForPeers(&notice)
            } else {
                try ports.hold(configuration.listenPeers, logger: logger)
                assignment = try ClusterJoin(
                    configuration, restore: restore, dialer: security.dialer, logger: logger
                ).waitForAssignment(&notice)
            }
        }
        probes.waiting("the member is loading its data directory", after: slowStart)
        return try reading(configuration) { [assignment] () throws(LogError) in
            let identity: DirectoryIdentity
            if let known {
                identity = known
                // A restore generates random IDs, which never match the settings.
                if restore == nil { warnIfSettingsDiffer(known, with: configuration, logger) }
            } else {
                identity = try bootstrap(configuration, joining: assignment, &disk)
                logger.info("initialized a new data directory")
            }
            let preloader = SnapshotPreloader(
                directory: configuration.dataDirectory, clusterID: identity.clusterID,
                limits: configuration.replica.store)
            var recovered = try RecoveredReplica.open(
                &disk, identity: identity, limits: configuration.replica.store,
                preloaded: preloader.take)
            try recovered.begin(boot: boot, on: &disk)
            disk.closeAll()
            if let torn = recovered.tornTail {
                logger.warning(
                    "truncated a torn write left by a crash", metadata: ["at": "\(torn)"])
            }
            return (recovered, assignment?.restore ?? restore)
        }
    }

    /// Loads the fence that applies to this member, and its plan for fencing another cluster.
    private static func fencing(
        _ configuration: ServerConfiguration, _ identity: DirectoryIdentity,
        _ restore: RestoreRecord?
    ) throws(StartupError) -> (Fence?, FencingPlan?) {
        try reading(configuration) { () throws(LogError) in
            var disk = PosixDisk(directory: configuration.dataDirectory)
            defer { disk.closeAll() }
            return (
                try Fence.load(from: &disk, identity: identity),
                try FencingPlan.load(from: &disk, identity: identity, restore: restore)
            )
        }
    }

    /// Runs `body`, and converts a `LogError` to a `StartupError` that names the data directory.
    private static func reading<Value>(
        _ configuration: ServerConfiguration, _ body: () throws(LogError) -> Value
    ) throws(StartupError) -> Value {
        do throws(LogError) {
            return try body()
        } catch {
            throw StartupError(error, in: configuration.dataDirectory)
        }
    }

    /// Warns if the bootstrap settings describe a different member, which may indicate the wrong
    /// directory. As in etcd, the directory's identity takes precedence.
    private static func warnIfSettingsDiffer(
        _ identity: DirectoryIdentity, with configuration: ServerConfiguration, _ logger: Logger
    ) {
        let isSame =
            configuration.initialClusterID == identity.clusterID
            && configuration.initialMemberID == identity.memberID
        guard configuration.isNewCluster, !configuration.initialSettings.isEmpty, !isSame else {
            return
        }
        logger.warning(
            "the data directory is already initialized; ignoring the bootstrap settings",
            metadata: [
                "names": "\(configuration.initialSettings.joined(separator: ","))",
                "id": "\(String(identity.memberID, radix: 16))",
                "cluster": "\(String(identity.clusterID, radix: 16))",
            ])
    }

    private static func bootstrap(
        _ configuration: ServerConfiguration, joining assignment: ClusterJoin.Assignment?,
        _ disk: inout PosixDisk
    ) throws(LogError) -> DirectoryIdentity {
        guard let memberID = assignment?.memberID ?? configuration.initialMemberID else {
            preconditionFailure("--initial-cluster must have been checked to list this member")
        }
        var generator = SystemRandomNumberGenerator()
        let identity = DirectoryIdentity(
            clusterID: assignment?.clusterID ?? configuration.initialClusterID, memberID: memberID,
            directoryID: DirectoryID(high: generator.next(), low: generator.next()))
        try assignment?.restore?.save(to: &disk)
        try RecoveredReplica.initialize(
            &disk, identity: identity,
            membership: assignment?.membership ?? configuration.initialMembership,
            isJoining: assignment != nil, settings: configuration.replica.log)
        do throws(DiskError) { try disk.syncParentDirectory() } catch { throw .disk(error) }
        return identity
    }
}

extension StartupError {
    /// Creates the error for a data directory that cannot be read or written.
    init(_ error: LogError, in directory: String) {
        self.init("data directory \(directory): \(error)", remedy: "nothing was overwritten")
        switch error {
        case .disk: break
        case .corrupt, .corruptRecord, .missing, .foreign, .unsupportedVersion:
            exitStatus = .unusableDirectory
        }
    }

    /// Converts a failure to bind into an error with a remedy.
    static func listening(_ error: any Error) -> StartupError {
        if let error = error as? StartupError { return error }
        if let error = error as? IOError, error.errnoCode == EADDRINUSE {
            return StartupError(
                "a port is in use: \(error)",
                remedy: "stop the process that uses it, or change --listen-client-urls, "
                    + "--listen-peer-urls or --listen-metrics-urls")
        }
        return StartupError(
            "cannot listen: \(error)",
            remedy:
                "check --listen-client-urls, --listen-peer-urls, --listen-metrics-urls and "
                + "--listen-client-http-urls"
        )
    }
}
