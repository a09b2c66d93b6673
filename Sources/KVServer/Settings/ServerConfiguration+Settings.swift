import KVCore
import MartletDataDirectory
import MartletRelease
import MartletReplica
import MartletSettings
import MartletSocketTransport
import NIOCore

extension ServerConfiguration {
    /// More frequent progress notifications would only waste a member's time.
    private static let minWatchProgressInterval = Duration.milliseconds(100)
    /// A request, the batch it closes and a segment's header must fit into one segment.
    static let largestRequestBytes: Int64 = 10 << 20
    /// One hour. A larger value almost certainly has the wrong unit.
    private static let maxElectionTimeout: Int64 = 3_600_000
    /// The slow request threshold must stay below the 18 minutes that `UnaryRequestTag` can
    /// measure.
    private static let maxSlowRequestThreshold = Duration.seconds(601)

    /// Builds the configuration and checks that the settings are consistent.
    ///
    /// If the data directory already holds a member's identity, that takes precedence. The
    /// bootstrap settings may then be outdated or inconsistent.
    init(_ settings: RawSettings) throws(StartupError) {
        let name = settings.text("name")
        let dataDirectory = settings.explicitValue("data-dir")?.text ?? "\(name).martlet"
        let content = DirectoryContent(dataDirectory)
        guard content != .etcd else {
            // Martlet can neither read nor write etcd's format.
            throw .directory(
                "\(dataDirectory) is the data directory of an etcd member; nothing was changed",
                remedy: """
                    choose another --data-dir. To move the data: etcdctl snapshot save FILE while etcd \
                    runs, then kvctl snapshot restore FILE
                    """)
        }
        func list(_ flag: String) throws(StartupError) -> [Endpoint] {
            try Endpoint.list(settings.text(flag), flag: settings.source(flag))
        }
        func list(_ flag: String, or others: [Endpoint]) throws(StartupError) -> [Endpoint] {
            settings.explicitValue(flag) == nil ? others : try list(flag)
        }
        let listenPeers = try list("listen-peer-urls")
        let listenClients = try list("listen-client-urls")
        if let twice = listenClients.first(sharedWith: listenPeers) {
            throw .settings(
                "\(settings.source("listen-client-urls")) and \(settings.source("listen-peer-urls")) "
                    + "both contain \(twice)", remedy: "use a different port for each")
        }
        var initialCluster: [(name: String, urls: [String])] = []
        var advertisePeers: [Endpoint] = []
        var peerURLCheck: PeerURLCheck?
        do throws(StartupError) {
            advertisePeers = try list("initial-advertise-peer-urls", or: listenPeers)
            let ownURLs = advertisePeers.map(\.description)
            initialCluster = try Self.initialCluster(settings) ?? [(name, ownURLs)]
            peerURLCheck = try Self.check(initialCluster, settings, ownURLs: ownURLs)
        } catch {
            guard content == .member || RestoreYield.pending(in: dataDirectory) != nil else {
                throw error
            }
        }
        let advertiseClients = try list("advertise-client-urls", or: listenClients)
        let idlePoll = try settings.number(
            "idle-poll", in: 0...IdlePolling.largestLimit.nanoseconds / 1_000)
        self.init(
            name: name, dataDirectory: dataDirectory, listenClients: listenClients,
            advertiseClients: advertiseClients.map(\.description), listenPeers: listenPeers,
            advertisePeers: advertisePeers, initialCluster: initialCluster,
            clusterToken: settings.text("initial-cluster-token"),
            isNewCluster: settings.text("initial-cluster-state") == "new",
            maxRequestBytes: Int(
                try settings.number("max-request-bytes", in: 1...Self.largestRequestBytes)),
            idlePoll: .microseconds(idlePoll), autoCompaction: try AutoCompaction(settings),
            replica: try Self.replica(settings))
        replica.history.retention = autoCompaction?.retention ?? .everything
        replica.changeRetentionMilliseconds =
            UInt64(try settings.number("change-history-days", in: 0...100_000)) * 86_400_000
        if settings.explicitValue("listen-metrics-urls") != nil {
            listenMonitoring = try list("listen-metrics-urls")
            if let twice = listenMonitoring.first(sharedWith: listenClients + listenPeers) {
                throw .settings(
                    "\(settings.source("listen-metrics-urls")) has \(twice), which is already in use",
                    remedy:
                        "choose another port, or omit the flag: the client URLs serve metrics too")
            }
        }
        self.peerURLCheck = peerURLCheck
        listenClientHTTP = try list("listen-client-http-urls", or: [])
        try checkClientHTTP(settings)
        tls = try TLSSettings(
            settings, clientURLs: listenClients + listenClientHTTP + listenMonitoring,
            peerURLs: listenPeers)
        auth = try AuthSettings(settings)
        healthDetails = try DetailsAccess(settings)
        audit = try AuditLog.Settings(settings, dataDirectory: dataDirectory)
        rateLimits.connection = try Self.rate("connection-rate-limit", settings)
        rateLimits.user = try Self.rate("user-rate-limit", settings)
        clientMemoryBytes = try Self.clientMemoryBytes(settings) ?? clientMemoryBytes
        replica.history.memoryBudgetBytes = MemoryLimit.current.dataBytes(beside: clientMemoryBytes)
        waitsForMembers = settings.bool(FlagTable.initialClusterWait)
        servesJSON = settings.bool("enable-grpc-gateway")
        sendsEtcdSnapshots = settings.text("snapshot-format") == "etcd"
        allowedOrigins = try Self.origins(settings)
        slowRequestThreshold = try Self.slowRequestThreshold(settings)
        let tracing = TraceSettingsReader(settings, memberName: name)
        self.tracing = tracing.settings
        warnings = tls.warnings + wildcardURLWarnings + tracing.warnings
        warnings += Self.addressFamilyWarnings(
            listening: listenClients, advertising: advertiseClients)
        warnings += Self.addressFamilyWarnings(listening: listenPeers, advertising: advertisePeers)
        initialSettings = settings.values
            .filter { $0.key.hasPrefix("initial-") && $0.key != FlagTable.initialClusterWait }
            .filter { FlagTable[$0.key]?.isSupported == true }
            .map(\.value.source).sorted()
    }

    private func checkClientHTTP(_ settings: RawSettings) throws(StartupError) {
        let others = listenClients + listenPeers + listenMonitoring
        guard let twice = listenClientHTTP.first(sharedWith: others) else { return }
        throw .settings(
            "\(settings.source("listen-client-http-urls")) has \(twice), which is already in use",
            remedy: "choose another port, or omit it: the client URLs serve HTTP too")
    }

    /// Returns warnings for advertised IPv6 URLs whose only listener is on `0.0.0.0`. In etcd that
    /// address accepts IPv6 too. Here it does not, so that it cannot bypass an IPv4-only firewall.
    private static func addressFamilyWarnings(listening: [Endpoint], advertising: [Endpoint])
        -> [String]
    {
        advertising.filter { url in
            url.isIPv6 && listening.contains { $0.host == "0.0.0.0" }
                && !listening.contains { $0.isIPv6 }
        }.map {
            "\($0) is advertised, but 0.0.0.0 accepts IPv4 only; listen on [::] for both families"
        }
    }

    private static func rate(
        _ flag: String, _ settings: RawSettings
    ) throws(StartupError) -> Int {
        Int(try settings.number(flag, in: 0...Int64(Int32.max)))
    }

    /// Returns the configured client memory budget, or nil for the default.
    private static func clientMemoryBytes(_ settings: RawSettings) throws(StartupError) -> Int? {
        let flag: String = "client-memory-bytes"
        guard try settings.number(flag, in: .min ... .max) != 0 else { return nil }
        return Int(try settings.number(flag, in: Int64(MemoryLimit.minClientBytes)...1 << 40))
    }

    /// Parses the CORS origins, and strips a trailing slash, which browsers do not send.
    private static func origins(_ settings: RawSettings) throws(StartupError) -> [String] {
        var origins: [String] = []
        for text in SettingText.list(settings.text("cors")) {
            let origin = text.hasSuffix("/") ? String(text.dropLast()) : text
            let parts = origin.split(separator: "/", omittingEmptySubsequences: false)
            let isWebOrigin: Bool =
                parts.count == 3 && ["http:", "https:"].contains(parts[0].lowercased())
            guard origin == "*" || isWebOrigin else {
                throw .settings(
                    "\(settings.source("cors")) contains the invalid origin \"\(text)\"",
                    remedy:
                        "use a scheme, host and optional port, such as https://config.example.com")
            }
            origins.append(origin)
        }
        return origins
    }

    /// A warning for each advertised client URL that is a wildcard address.
    private var wildcardURLWarnings: [String] {
        let everywhere = ["http://0.0.0.0:", "http://[::]:", "https://0.0.0.0:", "https://[::]:"]
        return advertiseClients.filter { url in everywhere.contains { url.hasPrefix($0) } }.map {
            "the advertised client URL \($0) is a wildcard address; set --advertise-client-urls"
        }
    }

    private static func slowRequestThreshold(_ settings: RawSettings) throws(StartupError)
        -> TimeAmount
    {
        let flag = "warning-unary-request-duration"
        let text = settings.text(flag)
        guard let time = GoDuration.parse(text), time >= .zero, time < maxSlowRequestThreshold
        else {
            throw .settings(
                "\(settings.source(flag)) is \"\(text)\"",
                remedy: "use a duration such as 300ms or 2s, up to ten minutes")
        }
        return .nanoseconds(Int64(time / .nanoseconds(1)))
    }

    private static func replica(_ settings: RawSettings) throws(StartupError) -> ReplicaSettings {
        let heartbeat = try settings.number("heartbeat-interval", in: 1...maxElectionTimeout)
        let election = try settings.number("election-timeout", in: 1...maxElectionTimeout)
        guard election >= 5 * heartbeat else {
            throw .settings(
                "\(settings.source("election-timeout")) \(election) is less than 5 times "
                    + "\(settings.source("heartbeat-interval")) \(heartbeat)",
                remedy: "raise the election timeout or lower the heartbeat interval")
        }
        var replica = ReplicaSettings()
        replica.raft.heartbeatIntervalMicroseconds = UInt64(heartbeat) * 1_000
        replica.raft.electionTimeoutMicroseconds = UInt64(election) * 1_000
        replica.scaleRequestTimeout()
        replica.placement = try placement(settings)
        let versionLimit: Int64 = try settings.number(
            "max-cluster-version", in: 0...Int64(ClusterVersionRecord.newestVersion))
        if (1..<Int64(ClusterVersionRecord.minimumVersion)).contains(versionLimit) {
            throw .settings(
                "\(settings.source("max-cluster-version")) is below \(ClusterVersionRecord.minimumVersion), the lowest version that this release serves",
                remedy: "remove it; to keep a way back, upgrade through \(Release.oldestPeer)")
        }
        if versionLimit > 0 { replica.versionLimit = UInt8(versionLimit) }
        replica.maxTxnOperations = Int(try settings.number("max-txn-ops", in: 1...Int64.max))
        switch settings.number("quota-backend-bytes") {
        case 0: replica.fitsQuotaToMemory = true
        case let bytes: replica.store.quotaBytes = UInt64(bytes < 0 ? .max : bytes)
        }
        replica.watchProgressMicroseconds = try watchProgressMicroseconds(settings)
        let snapshotCount = try settings.number("snapshot-count", in: 0...Int64.max)
        if snapshotCount > 0 { replica.snapshotEntries = UInt64(snapshotCount) }
        replica.retainedEntries = UInt64(
            try settings.number("snapshot-catchup-entries", in: 0...Int64.max))
        return replica
    }

    private static func placement(
        _ settings: RawSettings
    ) throws(StartupError) -> MemberPlacement {
        let zone: String = settings.text("zone")
        guard zone.isEmpty || ZoneName.isValid(zone) else {
            throw .settings("\(settings.source("zone")) is \"\(zone)\"", remedy: ZoneName.remedy)
        }
        let priority: Int64 = try settings.number(
            "leader-priority", in: 0...Int64(MemberPlacement.priorities.upperBound))
        return MemberPlacement(zone: zone, leaderPriority: UInt8(priority))
    }

    private static func watchProgressMicroseconds(
        _ settings: RawSettings
    ) throws(StartupError) -> UInt64 {
        let flag = "watch-progress-notify-interval"
        let text = settings.text(flag)
        guard let interval = GoDuration.parse(text), interval >= minWatchProgressInterval else {
            throw .settings(
                "\(settings.source(flag)) is \"\(text)\"",
                remedy: "use a duration of at least 100ms, such as 10m or 5s")
        }
        return UInt64(interval / .microseconds(1))
    }

    private static func initialCluster(
        _ settings: RawSettings
    ) throws(StartupError) -> [(name: String, urls: [String])]? {
        guard let list = settings.explicitValue("initial-cluster") else { return nil }
        let flag = list.source
        var members: [(name: String, urls: [String])] = []
        for part in SettingText.list(list.text) {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { SettingText.value($0) }
            // `member add` prints no name for members that have never started.
            let isNamed =
                !pair[0].isEmpty || settings.text("initial-cluster-state") != "new"
            guard pair.count == 2, isNamed else {
                throw .settings("\(flag) has \"\(part)\"", remedy: "write members as NAME=URL")
            }
            let url = try Endpoint(pair[1], flag: flag).description
            if let known = members.firstIndex(where: { $0.name == pair[0] }) {
                members[known].urls.append(url)
            } else {
                members.append((pair[0], [url]))
            }
        }
        return members
    }

    /// Checks that the initial members have distinct URLs and include this member.
    ///
    /// - Returns: The remaining check that needs name resolution, if any.
    private static func check(
        _ members: [(name: String, urls: [String])], _ settings: RawSettings, ownURLs: [String]
    ) throws(StartupError) -> PeerURLCheck? {
        let name = settings.text("name")
        let flag = settings.source("initial-cluster")
        guard let own = members.first(where: { $0.name == name }) else {
            throw .settings(
                "\(flag) does not list this member, \"\(name)\"",
                remedy: "add \(name)=URL to it or change \(settings.source("name"))")
        }
        // Member IDs are derived from the URLs in --initial-cluster.
        let check = PeerURLCheck(
            listed: Endpoint.all(own.urls), advertised: Endpoint.all(ownURLs),
            mismatch: .settings(
                "\(flag) has \(own.urls.joined(separator: ",")) for \"\(name)\", but "
                    + "\(settings.source("initial-advertise-peer-urls")) is "
                    + ownURLs.joined(separator: ","),
                remedy: "use the same URLs in both"))
        let needsResolution = try check.compare(resolvesNames: false) != nil
        let urls = members.flatMap(\.urls)
        guard Set(urls).count == urls.count else {
            throw .settings("\(flag) has a duplicate URL", remedy: "give each member its own URL")
        }
        return needsResolution ? check : nil
    }
}

extension RawSettings {
    /// Returns a number setting after checking that it is within `range`.
    func number(_ flag: String, in range: ClosedRange<Int64>) throws(StartupError) -> Int64 {
        let number = number(flag)
        guard range.contains(number) else {
            throw .settings(
                "\(source(flag)) is \(number)",
                remedy: range.upperBound == .max
                    ? "choose \(range.lowerBound) or more"
                    : "choose \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}
