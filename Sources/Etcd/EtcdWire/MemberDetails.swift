/// The local status of a member and its host: the fields that Martlet adds to `StatusResponse`.
///
/// Their field numbers start at 1000, and other clients skip them. Any field may be absent: etcd
/// and members of the first release send none, and a member omits values that it cannot determine.
public struct MemberDetails: Equatable, Sendable {
    /// The member's release.
    public var version: String?
    /// The commit that the member was built from, if its build recorded one.
    public var commit: String?
    /// The cluster version that the member has applied.
    public var clusterVersion: UInt64?
    /// The lowest `--max-cluster-version` among the members, as far as this one knows.
    public var clusterVersionLimit: UInt64?
    /// The member's wall clock time at the response, in microseconds since 1970.
    public var wallClockMicroseconds: UInt64?
    /// The earliest expiry among the member's TLS certificates, in seconds since 1970.
    public var certificateNotAfter: UInt64?
    /// The purpose, subject and serial number of the certificate that expires first.
    public var expiringCertificate: String?
    /// Why peers that have this member's TLS settings would reject its certificate.
    public var peerCertificateProblem: String?
    /// What starts and stops the member, if it can tell.
    package var supervisor: MemberSupervisor?
    /// The quota used by past revisions. A compaction to the current revision frees it.
    public var historyBytes: UInt64?
    /// The quota used by leases.
    public var leaseBytes: UInt64?
    /// The size of the change history, which is not charged to the quota.
    public var keptBytes: UInt64?
    /// Users who can log in with the empty password; reported to root only.
    public var emptyPasswordUsers: [String]?
    /// The tightest limit on the member's memory.
    public var memoryLimitBytes: UInt64?
    /// The largest quota that fits into `memoryLimitBytes`.
    public var memoryBudgetBytes: UInt64?
    /// The member's `--client-memory-bytes`: the memory budget for all clients together.
    public var clientMemoryLimitBytes: UInt64?
    /// The memory that the member currently holds for clients.
    public var clientMemoryBytes: UInt64?
    /// The load by client address and user; reported to root only, and only on request.
    public var clients: [ClientUsage] = []
    /// Whether a log write has been outstanding for an election timeout.
    public var isDiskStalled: Bool = false
    /// Whether the member is behind its cluster, and therefore sends its clients elsewhere.
    public var isBehind: Bool = false
    /// Whether the data directory was deleted or replaced while the member was running.
    public var isDataDirectoryMissing: Bool = false
    /// Whether the member is replacing files that it has found damaged or missing.
    package var isRepairing: Bool = false
    /// Whether the disk is too full for the log, so that the member rejects writes.
    package var isDiskFull: Bool = false
    /// Why the member cannot create files in its data directory.
    package var dataDirectoryFailure: String?
    /// Why the member cannot write its audit log.
    package var auditLogFailure: String?
    /// How far the member has erased purged values.
    package var erasure: Erasure?
    /// The 90th percentile latency of recent log syncs; nil if the member wrote nothing in the last
    /// 30 seconds.
    public var syncMicroseconds: UInt64?
    /// The number of open file descriptors, including connections.
    public var openFiles: UInt64?
    /// The limit on open file descriptors.
    public var openFileLimit: UInt64?
    /// The number of open file descriptors at which the member rejects new clients.
    public var clientFileLimit: UInt64?
    /// The path of the data directory.
    public var dataDirectory: String?
    /// The disk space that the data directory uses.
    public var dataBytes: UInt64?
    /// The free space on the data directory's file system.
    public var freeDiskBytes: UInt64?
    /// The member's `--zone`.
    public var zone: String?
    /// The member's `--leader-priority`.
    public var leaderPriority: UInt64?
    /// The remaining time for which an operator's choice of this leader overrides leader
    /// priorities.
    public var leaderHoldSeconds: UInt64?
    /// The member's view of each other member.
    public var peers: [Peer] = []
    /// The members of a restore's source cluster that this member has yet to fence.
    public var unfencedMembers: [UnfencedMember] = []
    /// The cause and remedy, while another cluster expects one of its members at this one's address.
    public var duplicateBootstrap: String?
    /// The cause and remedy, while a restored member serves without a majority of its initial members.
    public var restoreMinority: String?
    /// Why a changed certificate, key, CA or CRL file cannot be loaded.
    public var unusableTLSFile: String?
    /// Whether something keeps opening TLS connections to a lone member's plaintext peer port.
    package var isDialedWithTLS: Bool = false
    /// The time since a restore created this member's cluster.
    package var restoreAgeMicroseconds: UInt64?
    /// The cluster that a restore with `--fence` has replaced with this member's.
    package var supersededClusterID: UInt64?
    /// The cluster from whose data this member's cluster was restored.
    package var sourceClusterID: UInt64?
    /// The time since this process began to serve.
    package var uptimeMicroseconds: UInt64?
    /// `simple`, or the method and fingerprint of the key for JSON Web Tokens; reported to root only.
    package var tokenKey: String?
    /// The random ID that distinguishes this store from an earlier one with the same cluster ID.
    package var storeID: UInt64?
    /// When kvctl last stored a backup from this member, in seconds since 1970; 0 for never.
    package var lastBackupSeconds: UInt64?
    /// The voters that this one cannot connect to, although the leader hears them.
    package var unreachablePeers: [String] = []
    /// The listen URLs at which other machines can connect without TLS.
    package var plaintextListenURLs: [String] = []
    /// Whether the peer port has TLS, but asks for no certificate.
    package var acceptsAnyPeer: Bool = false
    /// The users whose logins keep failing, with `unknownUser` for all other names; reported to root only.
    package var failingLogins: [String] = []
    /// Whether a client's certificate admits it as the user in its common name.
    package var certificatesNameUsers: Bool = false

    package static let unknownUser: String = "an unknown user"

    /// Creates details with no field set.
    public init() {}

    private enum Field {
        static let version: UInt32 = 1_000
        static let wallClock: UInt32 = 1_001
        static let history: UInt32 = 1_002
        static let leases: UInt32 = 1_003
        static let sync: UInt32 = 1_004
        static let openFiles: UInt32 = 1_005
        static let openFileLimit: UInt32 = 1_006
        static let clientFileLimit: UInt32 = 1_007
        static let dataDirectory: UInt32 = 1_008
        static let data: UInt32 = 1_009
        static let freeDisk: UInt32 = 1_010
        static let kept: UInt32 = 1_011
        static let diskStalled: UInt32 = 1_012
        static let commit: UInt32 = 1_013
        static let clusterVersion: UInt32 = 1_014
        static let clusterVersionLimit: UInt32 = 1_015
        static let behind: UInt32 = 1_016
        static let dataDirectoryMissing: UInt32 = 1_017
        static let supervisor: UInt32 = 1_018
        static let emptyPasswordUsers: UInt32 = 1_020
        static let memoryLimit: UInt32 = 1_021
        static let memoryBudget: UInt32 = 1_022
        static let clientMemoryLimit: UInt32 = 1_023
        static let clientMemory: UInt32 = 1_024
        static let certificateNotAfter: UInt32 = 1_040
        static let expiringCertificate: UInt32 = 1_041
        static let peerCertificateProblem: UInt32 = 1_042
        static let zone: UInt32 = 1_050
        static let leaderPriority: UInt32 = 1_051
        static let leaderHold: UInt32 = 1_052
        static let peers: UInt32 = 1_053
        static let unfencedMembers: UInt32 = 1_054
        static let duplicateBootstrap: UInt32 = 1_055
        static let restoreMinority: UInt32 = 1_056
        static let unusableTLSFile: UInt32 = 1_057
        static let dialedWithTLS: UInt32 = 1_058
        static let clients: UInt32 = 1_060
        static let restoreAge: UInt32 = 1_061
        static let supersededCluster: UInt32 = 1_062
        static let sourceCluster: UInt32 = 1_063
        static let uptime: UInt32 = 1_064
        static let tokenKey: UInt32 = 1_065
        static let storeID: UInt32 = 1_066
        static let lastBackup: UInt32 = 1_067
        static let unreachablePeers: UInt32 = 1_068
        static let plaintextListenURLs: UInt32 = 1_069
        static let acceptsAnyPeer: UInt32 = 1_070
        static let failingLogins: UInt32 = 1_071
        static let certificatesNameUsers: UInt32 = 1_072
        static let repairing: UInt32 = 1_073
        static let diskFull: UInt32 = 1_074
        static let dataDirectoryFailure: UInt32 = 1_075
        static let auditLogFailure: UInt32 = 1_076
        static let erasure: UInt32 = 1_077
    }

    /// Appends the fields that are set. Zeros are encoded, because they differ from absent fields.
    public func append(to message: inout [UInt8]) {
        func add(_ field: UInt32, _ number: UInt64?) {
            if let number { WireWriter.appendPresentUInt64(field, number, to: &message) }
        }
        WireWriter.appendString(Field.version, version ?? "", to: &message)
        add(Field.wallClock, wallClockMicroseconds)
        add(Field.history, historyBytes)
        add(Field.leases, leaseBytes)
        add(Field.sync, syncMicroseconds)
        add(Field.openFiles, openFiles)
        add(Field.openFileLimit, openFileLimit)
        add(Field.clientFileLimit, clientFileLimit)
        WireWriter.appendString(Field.dataDirectory, dataDirectory ?? "", to: &message)
        add(Field.data, dataBytes)
        add(Field.freeDisk, freeDiskBytes)
        add(Field.kept, keptBytes)
        WireWriter.appendBool(Field.diskStalled, isDiskStalled, to: &message)
        WireWriter.appendString(Field.commit, commit ?? "", to: &message)
        add(Field.clusterVersion, clusterVersion)
        add(Field.clusterVersionLimit, clusterVersionLimit)
        WireWriter.appendBool(Field.behind, isBehind, to: &message)
        WireWriter.appendBool(Field.dataDirectoryMissing, isDataDirectoryMissing, to: &message)
        WireWriter.appendString(Field.supervisor, supervisor?.rawValue ?? "", to: &message)
        if let emptyPasswordUsers {
            let list = WireWriter.beginMessage(Field.emptyPasswordUsers, to: &message)
            for name in emptyPasswordUsers { WireWriter.appendString(1, name, to: &message) }
            WireWriter.endMessage(list, to: &message)
        }
        add(Field.memoryLimit, memoryLimitBytes)
        add(Field.memoryBudget, memoryBudgetBytes)
        add(Field.clientMemoryLimit, clientMemoryLimitBytes)
        add(Field.clientMemory, clientMemoryBytes)
        add(Field.certificateNotAfter, certificateNotAfter)
        WireWriter.appendString(Field.expiringCertificate, expiringCertificate ?? "", to: &message)
        WireWriter.appendString(
            Field.peerCertificateProblem, peerCertificateProblem ?? "", to: &message)
        WireWriter.appendString(Field.zone, zone ?? "", to: &message)
        add(Field.leaderPriority, leaderPriority)
        add(Field.leaderHold, leaderHoldSeconds)
        for peer in peers { peer.append(field: Field.peers, to: &message) }
        for member in unfencedMembers { member.append(field: Field.unfencedMembers, to: &message) }
        WireWriter.appendString(Field.duplicateBootstrap, duplicateBootstrap ?? "", to: &message)
        WireWriter.appendString(Field.restoreMinority, restoreMinority ?? "", to: &message)
        WireWriter.appendString(Field.unusableTLSFile, unusableTLSFile ?? "", to: &message)
        WireWriter.appendBool(Field.dialedWithTLS, isDialedWithTLS, to: &message)
        for client in clients { client.append(field: Field.clients, to: &message) }
        add(Field.restoreAge, restoreAgeMicroseconds)
        add(Field.supersededCluster, supersededClusterID)
        add(Field.sourceCluster, sourceClusterID)
        add(Field.uptime, uptimeMicroseconds)
        WireWriter.appendString(Field.tokenKey, tokenKey ?? "", to: &message)
        add(Field.storeID, storeID)
        add(Field.lastBackup, lastBackupSeconds)
        for name in unreachablePeers {
            WireWriter.appendString(Field.unreachablePeers, name, to: &message)
        }
        for url in plaintextListenURLs {
            WireWriter.appendString(Field.plaintextListenURLs, url, to: &message)
        }
        WireWriter.appendBool(Field.acceptsAnyPeer, acceptsAnyPeer, to: &message)
        for name in failingLogins {
            WireWriter.appendString(Field.failingLogins, name, to: &message)
        }
        WireWriter.appendBool(Field.certificatesNameUsers, certificatesNameUsers, to: &message)
        WireWriter.appendBool(Field.repairing, isRepairing, to: &message)
        WireWriter.appendBool(Field.diskFull, isDiskFull, to: &message)
        WireWriter.appendString(
            Field.dataDirectoryFailure, dataDirectoryFailure ?? "", to: &message)
        WireWriter.appendString(Field.auditLogFailure, auditLogFailure ?? "", to: &message)
        erasure?.append(field: Field.erasure, to: &message)
    }

    /// Decodes the details from a `StatusResponse`, or from the unknown fields that another decoder
    /// preserved.
    public init(decoding message: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(message)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case Field.version: version = try Self.text(&reader, tag)
            case Field.commit: commit = try Self.text(&reader, tag)
            case Field.clusterVersion: clusterVersion = try reader.readUInt64(tag)
            case Field.clusterVersionLimit: clusterVersionLimit = try reader.readUInt64(tag)
            case Field.wallClock: wallClockMicroseconds = try reader.readUInt64(tag)
            case Field.certificateNotAfter: certificateNotAfter = try reader.readUInt64(tag)
            case Field.expiringCertificate: expiringCertificate = try Self.text(&reader, tag)
            case Field.peerCertificateProblem: peerCertificateProblem = try Self.text(&reader, tag)
            case Field.supervisor:
                supervisor = MemberSupervisor(rawValue: try Self.text(&reader, tag))
            case Field.history: historyBytes = try reader.readUInt64(tag)
            case Field.leases: leaseBytes = try reader.readUInt64(tag)
            case Field.emptyPasswordUsers:
                var list = WireReader(try reader.readBytes(tag))
                var names = [String]()
                while let item = try list.nextTag() { names.append(try Self.text(&list, item)) }
                emptyPasswordUsers = names
            case Field.memoryLimit: memoryLimitBytes = try reader.readUInt64(tag)
            case Field.memoryBudget: memoryBudgetBytes = try reader.readUInt64(tag)
            case Field.clientMemoryLimit: clientMemoryLimitBytes = try reader.readUInt64(tag)
            case Field.clientMemory: clientMemoryBytes = try reader.readUInt64(tag)
            case Field.clients: clients.append(try ClientUsage(decoding: try reader.readBytes(tag)))
            case Field.diskStalled: isDiskStalled = try reader.readBool(tag)
            case Field.behind: isBehind = try reader.readBool(tag)
            case Field.dataDirectoryMissing: isDataDirectoryMissing = try reader.readBool(tag)
            case Field.repairing: isRepairing = try reader.readBool(tag)
            case Field.diskFull: isDiskFull = try reader.readBool(tag)
            case Field.dataDirectoryFailure: dataDirectoryFailure = try Self.text(&reader, tag)
            case Field.auditLogFailure: auditLogFailure = try Self.text(&reader, tag)
            case Field.erasure: erasure = try Erasure(decoding: try reader.readBytes(tag))
            case Field.sync: syncMicroseconds = try reader.readUInt64(tag)
            case Field.openFiles: openFiles = try reader.readUInt64(tag)
            case Field.openFileLimit: openFileLimit = try reader.readUInt64(tag)
            case Field.clientFileLimit: clientFileLimit = try reader.readUInt64(tag)
            case Field.dataDirectory: dataDirectory = try Self.text(&reader, tag)
            case Field.data: dataBytes = try reader.readUInt64(tag)
            case Field.freeDisk: freeDiskBytes = try reader.readUInt64(tag)
            case Field.kept: keptBytes = try reader.readUInt64(tag)
            case Field.duplicateBootstrap: duplicateBootstrap = try Self.text(&reader, tag)
            case Field.unusableTLSFile: unusableTLSFile = try Self.text(&reader, tag)
            case Field.restoreMinority: restoreMinority = try Self.text(&reader, tag)
            case Field.dialedWithTLS: isDialedWithTLS = try reader.readBool(tag)
            case Field.restoreAge: restoreAgeMicroseconds = try reader.readUInt64(tag)
            case Field.supersededCluster: supersededClusterID = try reader.readUInt64(tag)
            case Field.sourceCluster: sourceClusterID = try reader.readUInt64(tag)
            case Field.uptime: uptimeMicroseconds = try reader.readUInt64(tag)
            case Field.tokenKey: tokenKey = try Self.text(&reader, tag)
            case Field.storeID: storeID = try reader.readUInt64(tag)
            case Field.lastBackup: lastBackupSeconds = try reader.readUInt64(tag)
            case Field.unreachablePeers: unreachablePeers.append(try Self.text(&reader, tag))
            case Field.plaintextListenURLs: plaintextListenURLs.append(try Self.text(&reader, tag))
            case Field.acceptsAnyPeer: acceptsAnyPeer = try reader.readBool(tag)
            case Field.failingLogins: failingLogins.append(try Self.text(&reader, tag))
            case Field.certificatesNameUsers: certificatesNameUsers = try reader.readBool(tag)
            case Field.zone: zone = try Self.text(&reader, tag)
            case Field.leaderPriority: leaderPriority = try reader.readUInt64(tag)
            case Field.leaderHold: leaderHoldSeconds = try reader.readUInt64(tag)
            case Field.peers: peers.append(try Peer(decoding: try reader.readBytes(tag)))
            case Field.unfencedMembers:
                unfencedMembers.append(try UnfencedMember(decoding: try reader.readBytes(tag)))
            default: try reader.skip(tag)
            }
        }
    }

    static func text(
        _ reader: inout WireReader, _ tag: WireTag
    ) throws(WireError) -> String {
        String(decoding: try reader.readBytes(tag), as: UTF8.self)
    }
}
