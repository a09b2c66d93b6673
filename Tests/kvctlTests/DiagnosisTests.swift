import EtcdWire
import KVClient
import Testing

@testable import kvctl

/// Diagnoses hand-built cluster states.
@Suite("Doctor diagnosis")
struct DiagnosisTests {
    /// Three healthy members.
    static var healthy: ClusterState {
        ClusterState(members: (1...3).map { member(UInt64($0)) }, access: .authenticated)
    }

    private static func member(_ id: UInt64) -> MemberState {
        var member = Etcd.Member()
        member.id = id
        member.name = "n\(id)"
        member.clientUrls = ["http://10.0.0.\(id):2379"]
        member.peerUrls = ["http://10.0.0.\(id):2380"]
        var status = Etcd.StatusResponse()
        status.header.memberID = id
        status.leader = 1
        status.version = "3.6.0"
        (status.dbSize, status.dbSizeInUse, status.dbSizeQuota) = (1_000, 1_000, 10_000)
        var answer = MemberResponse(status: status, report: status.report)
        answer.report.version = "0.12.0"
        answer.report.supervisor = .systemd
        answer.report.historyBytes = 100
        answer.report.leaseBytes = 64
        (answer.report.memoryLimitBytes, answer.report.memoryBudgetBytes) = (1 << 30, 1 << 28)
        answer.report.emptyPasswordUsers = []
        answer.report.lastBackupSeconds = 999_000
        answer.report.wallClockMicroseconds = 1_000_000_000_000
        answer.report.syncMicroseconds = 900
        (answer.report.openFiles, answer.report.clientFileLimit) = (40, 900)
        answer.report.openFileLimit = 1_024
        answer.report.freeDiskBytes = 1 << 34
        answer.report.dataDirectory = "/var/lib/martlet"
        // The offset is half of the latency, so the clock is exact.
        answer.clock = ClockReading(
            memberTime: 10_000_000, requestTime: 9_900_000, latency: .milliseconds(200))
        answer.alarms = []
        return MemberState(member: member, response: answer)
    }

    /// A fault that is injected into the second member.
    struct Fault: Sendable, CustomTestStringConvertible {
        let check: Finding.Check
        let command: String
        let testDescription: String
        let make: @Sendable (inout MemberState) -> Void

        init(
            _ check: Finding.Check, _ name: String, remedy command: String,
            _ make: @escaping @Sendable (inout MemberState) -> Void
        ) {
            self.check = check
            self.command = command
            self.make = make
            testDescription = name
        }
    }

    static let faults = [
        Fault(.members, "down", remedy: "sudo systemctl start martlet") {
            $0.response = nil
            $0.closedClientURLs = [ClosedPort(url: "http://10.0.0.2:2379", cause: "refused")]
            $0.closedPeerURLs = [ClosedPort(url: "http://10.0.0.2:2380", cause: "refused")]
        },
        Fault(.members, "frozen", remedy: "sudo systemctl restart martlet") {
            $0.response = nil
            $0.closedClientURLs = [ClosedPort(url: "http://10.0.0.2:2379", cause: "no answer")]
        },
        Fault(.members, "partitioned", remedy: "journalctl") {
            $0.response?.status.leader = 0
            $0.response?.readFailure = "it has no leader"
        },
        Fault(.members, "does not vote yet", remedy: "--watch") {
            $0.response?.status.isLearner = true
        },
        Fault(.members, "waits to bootstrap", remedy: "journalctl") {
            $0.response = nil
            $0.closedClientURLs = [ClosedPort(url: "", cause: "waiting", obstacle: .starting)]
        },
        Fault(.members, "fails the handshake", remedy: "--cacert") {
            $0.response = nil
            $0.closedClientURLs = [ClosedPort(url: "", cause: "closed", obstacle: .handshake)]
        },
        Fault(.members, "is fenced, and refuses logins", remedy: "kvctl doctor --endpoints") {
            $0.response = nil
            $0.closedClientURLs = [ClosedPort(url: "", cause: "fenced: why", obstacle: .fence)]
        },
        Fault(.ports, "peer port closed", remedy: "kvctl member update 2 --peer-urls=") {
            $0.closedPeerURLs = [ClosedPort(url: "http://10.0.0.2:2380", cause: "refused")]
            $0.response?.status.leader = 0
        },
        Fault(.ports, "wrong advertised client URL", remedy: "/etc/martlet/martlet.yaml") {
            $0.closedClientURLs = [ClosedPort(url: "http://10.0.0.2:2379", cause: "refused")]
        },
        Fault(.progress, "lags", remedy: "sudo systemctl restart martlet") {
            $0.response?.report.isBehind = true
            $0.response?.readFailure = "there is no connection available"
        },
        Fault(.disks, "deleted data directory", remedy: "kvctl member replace n2") {
            $0.response?.report.isDataDirectoryMissing = true
        },
        Fault(.alarms, "alarm", remedy: "kvctl alarm disarm") {
            $0.response?.alarms = [.init()]
            $0.response?.alarms?[0].alarm = .nospace
        },
        Fault(.space, "live keys fill the quota", remedy: "kvctl space") {
            $0.response?.status.raftAppliedIndex = 9
            $0.response?.status.dbSize = 9_000
        },
        Fault(.disks, "slow", remedy: "sudo iotop") {
            $0.response?.report.syncMicroseconds = 300_000
        },
        Fault(.disks, "stalled", remedy: "sudo dmesg") {
            $0.response?.report.isDiskStalled = true
            $0.response?.report.syncMicroseconds = 300_000
        },
        Fault(.disks, "full", remedy: "/var/lib/martlet") {
            $0.response?.report.freeDiskBytes = 1 << 20
        },
        Fault(.disks, "room for one snapshot only", remedy: "/var/lib/martlet") {
            $0.response?.report.keptBytes = 1 << 30
            $0.response?.report.dataBytes = 1 << 30
            $0.response?.report.freeDiskBytes = 2 << 30
        },
        Fault(.clocks, "ahead", remedy: "sudo timedatectl set-ntp true") {
            $0.response?.clock?.offsetMicroseconds += 3_000_000
        },
        Fault(.memory, "limit below the quota", remedy: "martlet.yaml") {
            $0.response?.report.memoryBudgetBytes = 9_999
        },
        Fault(.versions, "older", remedy: "martlet_0.12.0_") {
            $0.response?.report.version = "0.11.10"
        },
        Fault(.versions, "another API", remedy: "sudo apt install") {
            $0.response?.status.version = "3.5.0"
        },
        Fault(.files, "crowded", remedy: "LimitNOFILE=4096") {
            $0.response?.report.openFiles = 890
        },
    ]

    private func wrong(_ cluster: ClusterState) -> [Finding] {
        Diagnosis(cluster: cluster).findings.filter { $0.verdict == .wrong }
    }

    @Test(
        "with mixed releases, the advice keeps a rollback possible",
        arguments: [
            (5, "too late for a rollback below 6"), (6, "keeps it at or below 6"),
            (7, "lets it rise to 7, which prevents a rollback; to hold it, set 6"),
        ] as [(UInt64, String)])
    func heldVersion(limit: UInt64, text: String) throws {
        var cluster = Self.healthy
        cluster.members[0].response?.report.clusterVersion = 6
        cluster.members[0].response?.report.clusterVersionLimit = limit
        cluster.members[1].response?.report.version = "0.11.0"
        let finding: Finding = try #require(wrong(cluster).first)
        #expect(finding.text.contains(text))
        #expect(finding.remedies[0].condition.contains("version 6; not if you are rolling back"))
    }

    @Test("a member of an unsupported release is named, with the way up")
    func unsupportedRelease() {
        var cluster = Self.healthy
        cluster.members[1].response?.report.version = "0.10.0"
        #expect(wrong(cluster).map(\.member) == [cluster.members[1].name])
        #expect(wrong(cluster).allSatisfy { $0.text.contains("upgrade through") })
    }

    private func verdicts(_ check: Finding.Check, _ cluster: ClusterState) -> [Finding.Verdict] {
        Diagnosis(cluster: cluster).findings.filter { $0.check == check }.map(\.verdict)
    }

    @Test("a missing link between followers fails the quorum, unless one of them has stopped")
    func missingLink() {
        var cluster = Self.healthy
        cluster.members[1].response?.report.unreachablePeers = ["n3"]
        #expect(verdicts(.quorum, cluster) == [.wrong, .wrong])
        cluster.members[2].response = nil
        #expect(verdicts(.quorum, cluster) == [.ok])
    }

    @Test("a stalled disk uses up the tolerated failure, and no quota exceeds any memory")
    func overstatedReserves() {
        var cluster = Self.healthy
        cluster.members[1].response?.report.isDiskStalled = true
        cluster.members[1].response?.status.dbSizeQuota = .max
        #expect(Diagnosis(cluster: cluster).findings[0].text.hasSuffix("no more failures"))
        #expect(verdicts(.memory, cluster) == [.warning])
    }

    @Test("a backup is overdue after 25 hours, unless a silent member may have sent one")
    func backupAge() {
        var cluster = Self.healthy
        for index in 0..<3 { cluster.members[index].response?.report.lastBackupSeconds = 0 }
        #expect(verdicts(.backups, cluster) == [.unknown])
        cluster.members[0].response?.report.uptimeMicroseconds = 90_001_000_000
        #expect(verdicts(.backups, cluster) == [.warning])
        for (age, verdict) in [(90_000, Finding.Verdict.ok), (90_001, .warning), (-5, .warning)] {
            cluster.members[1].response?.report.lastBackupSeconds = UInt64(1_000_000 - age)
            #expect(verdicts(.backups, cluster) == [verdict])
        }
        cluster.members[2].response = nil
        #expect(verdicts(.backups, cluster) == [.unknown])
    }

    @Test("authentication may be off only if nothing suggests that it should be on")
    func openAccess() {
        var cluster = Self.healthy
        for (users, hasPassword) in [(0, false), (1, false), (0, true)] {
            cluster.access = .open(userCount: users, hasPassword: hasPassword)
            #expect(verdicts(.users, cluster) == [users > 0 || hasPassword ? .wrong : .ok])
        }
    }

    @Test("plaintext is a warning if all members have it, and wrong if only some do")
    func plaintext() {
        var cluster = Self.healthy
        for index in 0..<3 { cluster.members[index].member.clientUrls = ["https://n\(index):1"] }
        #expect(verdicts(.tls, cluster) == [.warning, .warning, .warning])
        for index in 0..<2 { cluster.members[index].member.peerUrls = ["https://n\(index):2"] }
        #expect(wrong(cluster).map(\.member) == ["n3"])
        cluster.members[2].member.peerUrls = ["https://n2:2"]
        #expect(verdicts(.tls, cluster).isEmpty)
        cluster.members[0].response?.report.plaintextListenURLs = ["http://0.0.0.0:3"]
        cluster.members[1].response?.report.acceptsAnyPeer = true
        #expect(verdicts(.tls, cluster) == [.warning, .warning])
    }

    @Test("every check passes on a healthy cluster")
    func well() {
        let findings = Diagnosis(cluster: Self.healthy).findings
        #expect(
            findings.map(\.check)
                == Finding.Check.allCases.filter {
                    ![.tls, .zones, .fencing, .changes].contains($0)
                })
        #expect(findings.allSatisfy { $0.verdict == .ok }, "\(findings)")
    }

    @Test(
        "each fault fails only its own check, and names its member and remedy", arguments: faults)
    func fault(_ fault: Fault) {
        var cluster = Self.healthy
        fault.make(&cluster.members[1])
        let found = wrong(cluster)
        #expect(found.map(\.check) == [fault.check], "\(found)")
        // Space and cluster-wide alarms name no member.
        let isCommon = [.space, .alarms].contains(fault.check)
        #expect(found.first?.member == (isCommon ? "" : "n2"))
        #expect(found.first?.remedies.contains { $0.command.contains(fault.command) } == true)
        #expect(found.flatMap(\.remedies).allSatisfy { $0.host == nil || $0.host == "10.0.0.2" })
        // Removing the fault clears the finding.
        cluster.members[1] = Self.healthy.members[1]
        #expect(wrong(cluster).isEmpty)
    }

    @Test("only the package's members get advice for systemd", arguments: faults)
    func otherSupervisors(_ fault: Fault) {
        for supervisor: MemberSupervisor? in [.clusterScript, .container, .kubernetes, nil] {
            var cluster = Self.healthy
            for index in 0...2 { cluster.members[index].response?.report.supervisor = supervisor }
            fault.make(&cluster.members[1])
            let commands = wrong(cluster).flatMap(\.remedies).map(\.command).joined()
            #expect(!commands.isEmpty && !commands.contains(#/systemctl|journalctl|sudoedit|apt /#))
        }
    }

    @Test("advice for a pod names its namespace")
    func podNamespace() {
        var report = Self.healthy.members[0].response?.report
        report?.supervisor = .kubernetes
        let commands = ["kv-1.members.prod.svc", "kv-1.members"].map {
            MemberControl(host: $0, name: "kv-1", report: report).remedy(.restart).command
        }
        #expect(commands == ["kubectl -n prod delete pod kv-1", "kubectl delete pod kv-1"])
    }

    @Test("a lost quorum, a missing leader and an unreachable cluster fail the quorum check")
    func quorum() {
        var cluster = Self.healthy
        for index in 1...2 { cluster.members[index].response = nil }
        cluster.members[0].response?.status.leader = 0
        cluster.members[0].response?.readFailure = "it has no leader"
        #expect(wrong(cluster).map(\.check) == [.quorum, .members, .members])
        #expect(wrong(cluster)[0].text.contains("1 of 3 voters respond, but the quorum is 2"))

        cluster = Self.healthy
        for index in 0...2 {
            cluster.members[index].response?.status.leader = 0
            cluster.members[index].response?.readFailure = "it has no leader"
        }
        #expect(wrong(cluster).map(\.check) == [.quorum])

        cluster = ClusterState()
        cluster.strayEndpoints = [ClosedPort(url: "http://10.0.0.9:2379", cause: "refused")]
        #expect(wrong(cluster)[0].remedies == [Remedy("# start kvserver", on: "10.0.0.9")])
    }

    @Test("a partitioned member does not count toward fault tolerance")
    func spare() {
        var cluster = Self.healthy
        cluster.members[2].response?.readFailure = "it has no leader"
        #expect(Diagnosis(cluster: cluster).findings[0].text.contains("tolerates no more failures"))
    }

    /// The members at these positions of `healthy`, as a cluster of their own.
    private func side(_ id: UInt64, _ positions: [Int], revision: Int64) throws -> ObservedCluster {
        let members = Self.healthy.members
        return ObservedCluster(
            id: id, members: members.map(\.member),
            responders: try positions.map {
                var answer = try #require(members[$0].response)
                answer.status.header.revision = revision
                return (try Endpoint(members[$0].member.clientUrls[0]), answer)
            })
    }

    @Test(
        "doctor chooses between two clusters by quorum or fence, not by revision",
        arguments: [true, false])
    func twoClusters(isRestoredServing: Bool) throws {
        let live = try side(0xa, [0, 1], revision: 5)
        var restored = try side(0xb, [2], revision: 1_000_000_005)
        if !isRestoredServing { restored.responders[0].response.readFailure = "no leader" }
        for (own, other) in [(live, restored), (restored, live)] {
            #expect(ObservedCluster.preferred(of: [own, other])?.id == live.id)
            var cluster = Self.healthy
            (cluster.examined, cluster.relatedClusters) = (own, [other])
            let found = wrong(cluster)
            #expect(
                found.count == 1 && found[0].text.contains("keep cluster a, which has a quorum"))
            let stops = found[0].remedies.filter { $0.command.contains("systemctl") }
            #expect(stops.map(\.host) == ["10.0.0.3", "10.0.0.1", "10.0.0.2"])
            #expect(stops.allSatisfy { $0.condition.contains("clients lose every write") })
            #expect(
                stops[0].condition.contains("This stops n3; to rejoin, move the data directory"))
            #expect(stops.dropFirst().allSatisfy { $0.condition.hasPrefix("only if") })
        }
        restored.responders[0].response.report.unfencedMembers = [
            .init(name: "n1", peerURL: "http://10.0.0.1:2380", reason: "unreachable")
        ]
        #expect(ObservedCluster.preferred(of: [live, restored])?.id == restored.id)
        var cluster = Self.healthy
        (cluster.examined, cluster.relatedClusters) = (live, [restored])
        #expect(wrong(cluster).map { $0.text.hasPrefix("is superseded") } == [true, true, true])
    }

    @Test("data that etcd and the first release do not report is unknown, not a failure")
    func silent() {
        var cluster = Self.healthy
        for index in cluster.members.indices {
            cluster.members[index].response?.report = Etcd.StatusResponse().report
            cluster.members[index].response?.clock = nil
            cluster.members[index].response?.alarms = nil
        }
        let findings = Diagnosis(cluster: cluster).findings
        #expect(wrong(cluster).isEmpty)
        #expect(
            findings.filter { $0.verdict == .unknown }.map(\.check)
                == [.alarms, .disks, .clocks, .versions, .files, .users, .memory, .backups])
    }

    @Test("network latency is not mistaken for clock skew")
    func clocks() {
        let far = ClockReading(
            memberTime: 14_000_000, requestTime: 10_000_000, latency: .seconds(4))
        #expect(far.offsetMicroseconds == 2_000_000 && far.errorMicroseconds == 2_000_000)
        var cluster = Self.healthy
        cluster.members[1].response?.clock = far
        #expect(wrong(cluster).isEmpty)
        // With two members that disagree, the local clock decides.
        cluster = Self.healthy
        cluster.members.removeLast()
        cluster.members[0].response?.clock?.offsetMicroseconds = -5_000_000
        #expect(wrong(cluster).map(\.member) == ["n1"])
    }

    @Test("the remedy for a slow leader is a transfer to a member with a healthy disk")
    func slowLeader() {
        var cluster = Self.healthy
        cluster.members[0].response?.report.syncMicroseconds = 2_000_000
        #expect(wrong(cluster)[0].remedies[0].command == "kvctl move-leader 2")
        cluster.members[1].response?.report.isDiskStalled = true
        #expect(wrong(cluster)[0].remedies[0].command == "kvctl move-leader 3")
    }

    @Test(
        "a stalled disk is not blamed on the network, and replacing it is suggested only with a quorum"
    )
    func stalledDisk() {
        var cluster = Self.healthy
        cluster.members[1].response?.report.isDiskStalled = true
        cluster.members[1].response?.readFailure = "deadline exceeded"
        cluster.members[1].response?.report.isBehind = true
        #expect(wrong(cluster).map(\.check) == [.progress, .disks])
        #expect(wrong(cluster).map(\.remedies.count) == [0, 2])
        cluster.members.removeLast()
        #expect(wrong(cluster).last?.remedies.count == 1)
    }

    @Test("a member without its directory is saved first, and replaced only by a majority")
    func missingDirectories() {
        var cluster: ClusterState = Self.healthy
        for index in 0..<2 { cluster.members[index].response?.report.isDataDirectoryMissing = true }
        let commands: [String] = [
            "kvctl snapshot save backup.snap", "kvctl snapshot restore --help",
        ]
        #expect(wrong(cluster).map { $0.remedies.map(\.command) } == [commands, commands])
    }

    @Test("a peer URL on loopback is reported only for a member that serves other machines")
    func loopbackPeerURL() {
        func ports(_ cluster: ClusterState) -> [Finding] {
            Diagnosis(cluster: cluster).findings.filter { $0.check == .ports && $0.verdict != .ok }
        }
        var cluster: ClusterState = Self.healthy
        cluster.members[0].member.peerUrls = ["http://localhost:2380"]
        #expect(ports(cluster).map(\.verdict) == [.wrong])
        for index in 1...2 {
            cluster.members[index].member.peerUrls = ["http://127.0.0.1:\(index)"]
        }
        #expect(ports(cluster).isEmpty)
        cluster.members.removeLast(2)
        #expect(ports(cluster).map(\.verdict) == [.warning])
        let command: String? = ports(cluster).first?.remedies.first?.command
        #expect(command == "kvctl member update 1 --peer-urls=http://10.0.0.1:2380")
        cluster.members[0].member.clientUrls = ["http://localhost:2379"]
        #expect(ports(cluster).isEmpty)
    }

    @Test("the memory check advises no flag that could not lower the quota")
    func ineffectiveFlag() {
        var (large, learner): (ClusterState, ClusterState) = (Self.healthy, Self.healthy)
        large.members[1].response?.report.memoryBudgetBytes = 1_200
        learner.members[1].response?.report.memoryBudgetBytes = 9_999
        learner.members[1].member.isLearner = true
        for cluster in [large, learner] {
            let remedy: Remedy? = wrong(cluster).first { $0.check == .memory }?.remedies.first
            #expect(remedy?.condition == "after raising its memory limit")
        }
    }

    @Test("the memory check names the client memory budget of a member that has one")
    func clientMemory() {
        var cluster: ClusterState = Self.healthy
        for index in 0...1 { cluster.members[index].response?.report.memoryBudgetBytes = 9_999 }
        cluster.members[0].response?.report.clientMemoryLimitBytes = 64_000_000
        let found: [Finding] = wrong(cluster)
        #expect(found[0].text.contains("beside the client memory budget of 64 MB, but"))
        #expect(found[0].remedies[0].condition.contains("lower client-memory-bytes"))
        #expect(!(found[1].text + found[1].remedies[0].condition).contains("client"))
    }
}
