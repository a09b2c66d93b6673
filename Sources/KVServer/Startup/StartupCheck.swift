import Glibc
import MartletCertificates
import MartletDataDirectory
import MartletDurableLog
import MartletFileAccess
import MartletReplica
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// Implements `kvserver check`, which reports what a startup with these settings would do and what
/// would prevent it. It resolves host names, but does not modify anything, listen or connect.
struct StartupCheck {
    /// The disk space for the log's first segments, plus a margin for the next ones.
    private static let minFreeBytes: UInt64 = 96 << 20

    private let configuration: ServerConfiguration
    private var lines: [(title: String, text: String)] = []
    private(set) var problems: [String] = []
    /// Whether a process holds the data directory, and therefore the ports.
    private var isRunning: Bool = false
    /// The peer URLs and the number of members in the data directory, if it could be read.
    private var membership: (ownURLs: [String], count: Int)?

    init(_ settings: RawSettings) throws(StartupError) {
        configuration = try ServerConfiguration(settings)
        if let file = settings.file { add("settings", file) }
        let content = DirectoryContent(configuration.dataDirectory)
        describeMember(content)
        add("clients", configuration.listenClients.map(\.description).joined(separator: ", "))
        if !configuration.listenClientHTTP.isEmpty {
            add("http", configuration.listenClientHTTP.map(\.description).joined(separator: ", "))
        }
        add("peers", configuration.listenPeers.map(\.description).joined(separator: ", "))
        if !configuration.listenMonitoring.isEmpty {
            add(
                "metrics", configuration.listenMonitoring.map(\.description).joined(separator: ", ")
            )
        }
        let peerTLS: (listening: TLSMaterial?, dialing: TLSMaterial?) = describeSecurity()
        describeHistory()
        describeMemory()
        inspectDirectory(content)
        checkPeerCertificates(peerTLS.listening, peerTLS.dialing, content)
        lookUpNames(isFirstStart: content != .member)
        checkListenAddresses()
        if content != .member { checkPeerURLs() }
        if !settings.overridden.isEmpty {
            add("ignored", settings.overridden.joined(separator: ", ") + ": overridden by the file")
        }
        for name in settings.unknownVariables { add("ignored", "\(name): matches no flag") }
        for note in settings.warnings + configuration.warnings { add("note", note) }
    }

    /// The output: one line for each finding, then the result.
    var report: String {
        var all = lines + problems.map { ("problem", $0) }
        all.append(
            (
                "result",
                problems.isEmpty ? "it can start" : "it cannot start; fix the problems above"
            ))
        return all.map { title, text in
            title + String(repeating: " ", count: max(1, 10 - title.count)) + text
        }.joined(separator: "\n")
    }

    private mutating func add(_ title: String, _ text: String) { lines.append((title, text)) }

    private mutating func describeMember(_ content: DirectoryContent) {
        let name = configuration.name
        let others = configuration.initialCluster.filter { $0.name != name }
            .map { $0.name.isEmpty ? $0.urls.joined(separator: ",") : $0.name }
        if RestoreYield.pending(in: configuration.dataDirectory) != nil {
            add("member", "\(name), joins the cluster that another member restored")
        } else if content == .member {
            add("member", "\(name), restarts with its existing data")
        } else if !configuration.isNewCluster {
            add("member", "\(name), joins the cluster of \(others.joined(separator: ", "))")
            if others.isEmpty { problems.append("\(ClusterJoin.noOtherMember)") }
        } else if others.isEmpty {
            add("member", "\(name), bootstraps a single-member cluster")
        } else {
            let subject: String = others.count == 1 ? "it has" : "all have"
            let condition =
                configuration.waitsForMembers
                ? "once \(subject) responded"
                : "without waiting for responses"
            add(
                "member",
                "\(name), bootstraps a cluster with \(others.joined(separator: ", ")), \(condition)"
            )
        }
    }

    /// Returns the material for peer connections.
    private mutating func describeSecurity() -> (listening: TLSMaterial?, dialing: TLSMaterial?) {
        let tls: TLSSettings = configuration.tls
        _ = load(tls.clients, shownTo: "clients")
        return (load(tls.members, shownTo: "members"), load(tls.dialing, shownTo: nil))
    }

    /// - Parameter others: Who connects to this listener; nil for outbound connections.
    private mutating func load(_ options: TLSOptions?, shownTo others: String?) -> TLSMaterial? {
        guard let options else { return nil }
        do throws(TLSFileError) {
            let material: TLSMaterial = try TLSSource(options, isServer: others != nil).current
            guard let others, let certificate = material.certificate else { return material }
            let names: String = certificate.names.isEmpty ? "no host" : certificate.names.text
            add(
                "TLS",
                "\(others) are shown \(certificate.title) for \(names), valid until "
                    + CalendarTime(seconds: certificate.notAfter).text)
            guard let rejection = material.ownCertificateProblem else { return material }
            problems.append("\(rejection)")
        } catch {
            problems.append("\(error)")
        }
        return nil
    }

    private mutating func checkPeerCertificates(
        _ listening: TLSMaterial?, _ dialing: TLSMaterial?, _ content: DirectoryContent
    ) {
        let initial: [(name: String, urls: [String])] = configuration.initialCluster
        // The settings of a member that has data may be out of date, but a running one's are
        // all that can be read.
        let mayHaveGrown: Bool = content == .member && initial.count == 1
        let known: (ownURLs: [String], count: Int)? =
            membership != nil || mayHaveGrown
            ? membership
            : (initial.first { $0.name == configuration.name }?.urls ?? [], initial.count)
        let check = PeerCertificateCheck(
            listening: listening, dialing: dialing, urls: known?.ownURLs ?? [])
        guard let problem = check?.problem() else { return }
        if known?.count == 1 { add("note", problem) } else { problems.append(problem) }
    }

    private mutating func describeHistory() {
        switch configuration.autoCompaction {
        case .periodic(let microseconds):
            add("history", "retained for \(Self.time(microseconds / 1_000_000))")
        case .revisions(let count): add("history", "retained for \(count) revisions")
        case nil: add("history", "retained while space allows")
        }
    }

    private mutating func describeMemory() {
        let quota: UInt64 = configuration.replica.announcedQuotaBytes
        let needed: UInt64? = MemoryLimit.current.requirement(
            quotaBytes: quota, clientBytes: configuration.clientMemoryBytes)
        guard let needed else { return }
        let limit: UInt64 = MemoryLimit.current.residentBytes
        let (plaintext, tls): (Int, Int) = MemoryLimit.connectionBytes
        let each: Int = configuration.tls.clients == nil ? plaintext : tls
        add(
            "memory",
            """
            needs \(needed >> 20) MiB at its full quota of \(quota >> 20) MiB, and \(each >> 10) \
            KiB per client connection; the limit is \(limit >> 20) MiB
            """)
    }

    /// Formats a duration in the largest unit that divides it.
    private static func time(_ seconds: UInt64) -> String {
        if seconds == 0 { return "less than a second" }
        if seconds % 3_600 == 0 { return "\(seconds / 3_600) h" }
        return seconds % 60 == 0 ? "\(seconds / 60) min" : "\(seconds) s"
    }

    // MARK: - Data directory

    private mutating func inspectDirectory(_ content: DirectoryContent) {
        let path = configuration.dataDirectory
        let place = content == .missing ? Self.existingAncestor(of: path) : path
        if access(place, content == .missing ? W_OK | X_OK : R_OK | W_OK | X_OK) != 0 {
            problems.append(
                "cannot write to \(place): \(String(cString: strerror(errno))); check --data-dir "
                    + "and the user that runs kvserver")
            return
        }
        let free = Self.freeBytes(place)
        let freeSpace = free.map { ", \($0 >> 20) MiB free" } ?? ""
        guard content == .missing || checkFiles(in: path) else {
            return add("data", path + freeSpace)
        }
        switch content {
        case .missing: add("data", "\(path) will be created\(freeSpace)")
        case .unused(let count):
            let state: String = count == 0 ? "is empty" : "has \(count) files, but no member data"
            add("data", "\(path) \(state)\(freeSpace)")
            // A member that is waiting for its peers has locked the directory but not initialized
            // it.
            do { _ = try DirectoryLock(reading: path) } catch { isRunning = true }
        case .etcd: preconditionFailure("the configuration rejects an etcd directory")
        case .member: inspectMember(path, freeSpace)
        }
        if content != .member, let free, free < Self.minFreeBytes {
            problems.append("a new member needs \(Self.minFreeBytes >> 20) MiB; free disk space")
        }
    }

    /// Returns whether the current user can open the member's files as a startup would.
    private mutating func checkFiles(in path: String) -> Bool {
        var disk = ReadOnlyDisk(directory: path)
        var directory = stat()
        guard stat(path, &directory) == 0, directory.st_mode & S_IFMT == S_IFDIR else {
            problems.append("\(path) is not a directory; check --data-dir")
            return false
        }
        let names: [String] = (try? disk.list()) ?? []
        // Without a member's data, a startup opens only the lock and the apply record.
        let isMember: Bool = DirectoryContent(path) == .member
        var foreign: String?
        for name in names.sorted() where isMember || ["lock", "applying"].contains(name) {
            let file: String = "\(path)/\(name)"
            var status = stat()
            guard stat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { continue }
            if access(file, R_OK | W_OK) != 0, errno != ENOENT {
                problems.append(
                    """
                    cannot open \(file): \(String(cString: strerror(errno))); run this as the \
                    server's user, and give that user the files with chown -R
                    """)
                return false
            }
            if status.st_uid != directory.st_uid { foreign = foreign ?? file }
        }
        if geteuid() == 0, directory.st_uid != 0, let foreign {
            add(
                "note",
                "\(foreign) does not belong to the directory's owner; repeat this check as that user"
            )
        }
        return true
    }

    private mutating func inspectMember(_ path: String, _ freeSpace: String) {
        do throws(DirectoryLockError) {
            let lock = try DirectoryLock(reading: path)
            readMember(path, freeSpace)
            withExtendedLifetime(lock) {}
        } catch {
            isRunning = true
            // A running member is writing to the directory, which would look like corruption.
            add("data", "\(error.cause); it was not checked\(freeSpace)")
        }
    }

    private mutating func readMember(_ path: String, _ freeSpace: String) {
        var disk = ReadOnlyDisk(directory: path)
        do throws(LogError) {
            let owner = try DirectoryOwner(of: &disk)
            guard let identity = owner.identity, owner.restore?.phase != .yielded else { return }
            let recovered = try RecoveredReplica.open(
                &disk, identity: identity, limits: configuration.replica.store)
            add(
                "data",
                "\(path) is intact: member \(String(identity.memberID, radix: 16)) of cluster "
                    + "\(String(identity.clusterID, radix: 16)), \(recovered.entryCount) entries in its "
                    + "log\(freeSpace)")
            checkReplay(of: recovered, in: path)
            if let error = try configuration.refusal(of: identity, owner.restore, on: &disk) {
                problems.append("\(error)")
            }
        } catch {
            add("data", "\(path)\(freeSpace)")
            problems.append("\(StartupError(error, in: path))")
        }
    }

    /// Checks for problems that would stop a member after it has opened its directory.
    private mutating func checkReplay(of recovered: RecoveredReplica, in path: String) {
        if let entry = Self.crashLoopEntry(in: path) {
            return problems.append(
                """
                entry \(entry) of the log stopped this member \(ApplyRecord.maxCrashes) times, so it \
                would wait instead of serving; keep the data directory, and report the entry
                """)
        }
        let memberID: UInt64 = recovered.identity.memberID
        // A member that has not received its first snapshot has no state to check.
        guard let members = try? recovered.wholeState().members else { return }
        membership = (members.first { $0.id == memberID }?.peerURLs ?? [], members.count)
        do { try configuration.checkName(against: members, of: memberID) } catch {
            problems.append("\(error)")
        }
    }

    /// Returns the entry that keeps crashing the member, if any. It opens a copy of the apply
    /// record, because opening the record updates it.
    private static func crashLoopEntry(in path: String) -> UInt64? {
        guard let record = try? FileBytes.read(path + "/applying", maxBytes: 1 << 12) else {
            return nil
        }
        let temporary: String = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        let copy: String = AtomicFile.temporaryPath(beside: temporary + "/")
        guard mkdir(copy, 0o700) == 0 else { return nil }
        defer {
            unlink(copy + "/applying")
            rmdir(copy)
        }
        try? AtomicFile.write(record, to: copy + "/applying", isSynced: false)
        return (try? ApplyRecord(directory: copy))?.crashLoopEntry
    }

    /// The directory in which the member would start creating a missing path.
    private static func existingAncestor(of path: String) -> String {
        let above: String = parent(of: path)
        return access(above, F_OK) != 0 && errno == ENOENT && above != path
            ? existingAncestor(of: above) : above
    }

    private static func parent(of path: String) -> String {
        var path = path[...]
        while path.count > 1, path.last == "/" { path.removeLast() }
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    private static func freeBytes(_ path: String) -> UInt64? {
        var numbers = statvfs()
        guard statvfs(path, &numbers) == 0 else { return nil }
        return UInt64(numbers.f_bavail) * UInt64(numbers.f_frsize)
    }

    // MARK: - Addresses and host names

    private var listenEndpoints: [Endpoint] {
        configuration.listenClients + configuration.listenClientHTTP + configuration.listenPeers
            + configuration.listenMonitoring
    }

    /// Resolves the listen addresses as a startup would, and tries to bind them unless the member
    /// is running.
    private mutating func checkListenAddresses() {
        var bound: [(endpoint: Endpoint, address: SocketAddress)] = []
        for endpoint in listenEndpoints {
            do {
                let addresses = try ListenAddress.all(host: endpoint.host, port: endpoint.port)
                let other = bound.first { other in
                    addresses.contains { ListenAddress.overlap($0, other.address) }
                }
                if let other {
                    problems.append(
                        "\(endpoint) overlaps \(other.endpoint); remove one or change its port")
                }
                bound += addresses.map { (endpoint, $0) }
                if !isRunning, let reason = addresses.lazy.compactMap(Self.bindFailure).first {
                    problems.append(
                        "cannot listen on \(endpoint): \(reason); free the port or choose another"
                    )
                }
            } catch is ConnectError {
                continue  // `lookUpNames` reports it.
            } catch {
                problems.append(
                    "\(endpoint) is not an address of this machine; listen on one that is, or on [::]"
                )
            }
        }
    }

    /// Tries to bind an address, and returns the error. The socket does not listen, so a server can
    /// still bind the same port meanwhile.
    private static func bindFailure(_ address: SocketAddress) -> String? {
        let descriptor = socket(address.protocol.rawValue, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var isOn: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
        return address.withSockAddr {
            bind(descriptor, $0, socklen_t($1)) == 0 ? nil : String(cString: strerror(errno))
        }
    }

    private mutating func checkPeerURLs() {
        do throws(StartupError) {
            if let unresolved = try configuration.peerURLCheck?.compare() { throw unresolved }
        } catch {
            problems.append("\(error)")
        }
    }

    private mutating func lookUpNames(isFirstStart: Bool) {
        var hosts = listenEndpoints.map(\.host)
        if isFirstStart {
            let urls = configuration.initialCluster.flatMap(\.urls)
            hosts += urls.compactMap { try? Endpoint($0, flag: "--initial-cluster").host }
        }
        var known: Set<String> = []
        for host in hosts where known.insert(host).inserted {
            var result: UnsafeMutablePointer<addrinfo>?
            // Without hints, glibc hides the families for which the machine has only loopback.
            var hints = addrinfo()
            let code = getaddrinfo(host, nil, &hints, &result)
            if let result { freeaddrinfo(result) }
            if code != 0 {
                problems.append(
                    "cannot resolve \(host): \(String(cString: gai_strerror(code))); check DNS or "
                        + "/etc/hosts")
            }
        }
    }
}
