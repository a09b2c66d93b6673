import EtcdMessages
import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// The data of every release must open completely in all later ones.
///
/// `Released` has a directory for each release, with archived data directories, a downloaded
/// snapshot, and the output of `get` for all keys before they were archived.
@Suite("Data of a released version", .serialized)
struct ReleasedDataTests {
    private static let folder = Repository.url("Tests/SystemTests/Released")

    private func unpack(_ archive: String, to folder: URL) throws {
        let file = Self.folder.appendingPathComponent(archive).path
        let result = try run("tar", ["-x", "-f", file, "-C", folder.path])
        try #require(result.code == 0, "\(result.errors)")
    }

    /// Compares every key, with its revisions and lease, against the record.
    private func expectAll(of file: String, at port: Int) async throws {
        let text = try Data(contentsOf: Self.folder.appendingPathComponent(file))
        let before = try Etcdserverpb_RangeResponse(jsonUTF8Data: text)
        try #require(before.kvs.count == 45)
        let client = try await RawClient.connect(port: port)
        var everything = Etcdserverpb_RangeRequest()
        everything.key = Data([0])
        everything.rangeEnd = Data([0])
        let now = try Etcdserverpb_RangeResponse(
            serializedBytes: try await client.call(.range, try everything.serializedBytes()))
        #expect(now.kvs == before.kvs)
        #expect(now.header.revision == before.header.revision)
        #expect(now.header.clusterID == before.header.clusterID)
        for lease in Set(before.kvs.map(\.lease)) where lease != 0 {
            var question = Etcdserverpb_LeaseTimeToLiveRequest()
            question.id = lease
            question.keys = true
            let response = try Etcdserverpb_LeaseTimeToLiveResponse(
                serializedBytes: try await client.call(
                    .leaseTimeToLive, try question.serializedBytes()))
            #expect(response.ttl > 0)
            #expect(Set(response.keys) == Set(before.kvs.filter { $0.lease == lease }.map(\.key)))
        }
        await client.connection.close()
    }

    @Test(
        "a single member's data directory opens with all keys and leases", .needs(.xz),
        arguments: ["00d0c9c"])
    func single(version: String) async throws {
        let cluster = try ProcessCluster(
            size: 1, extraArguments: ["--initial-cluster-state", "existing"])
        try unpack("\(version)/single.tar.xz", to: cluster.directory)
        try FileManager.default.moveItem(
            atPath: cluster.directory.appendingPathComponent("single").path,
            toPath: cluster.dataDirectory(0))
        // The second round reads what this version wrote there.
        for _ in 0..<2 {
            try await cluster.startAllAndWait()
            try await expectAll(of: "\(version)/single.before.json", at: cluster.clientPorts[0])
            cluster.kill9(0)
        }
    }

    @Test(
        "three members' data directories open with all keys and leases", .needs(.xz),
        .alone, arguments: ["00d0c9c"])
    func three(version: String) async throws {
        // These peer ports are recorded in the membership.
        let cluster = try ProcessCluster(
            size: 3, extraArguments: ["--initial-cluster-state", "existing"],
            peerPorts: [46_011, 46_021, 46_031])
        try unpack("\(version)/three.tar.xz", to: cluster.directory)
        for position in 0..<3 {
            try FileManager.default.moveItem(
                atPath: cluster.directory.appendingPathComponent("three/n\(position + 1)").path,
                toPath: cluster.dataDirectory(position))
        }
        for position in 0..<3 {
            // Use the recorded name, because a member with another name refuses to start.
            var arguments = cluster.arguments(position)
            arguments[1] = "n\(position + 1)"
            try cluster.start(position, arguments)
        }
        try await cluster.waitUntilServing()
        for port in cluster.clientPorts {
            try await expectAll(of: "\(version)/three.before.json", at: port)
        }
    }

    @Test("three members of 0.4.0 are upgraded together", .needs(.xz), .alone)
    func upgradedTogether() async throws {
        let cluster = try ProcessCluster(
            size: 3, extraArguments: ["--initial-cluster-state", "existing"],
            peerPorts: [22_401, 22_411, 22_421])
        try unpack("1967df7/three.tar.xz", to: cluster.directory)
        for position in 0..<3 {
            let name = "n\(position + 1)"
            try FileManager.default.moveItem(
                atPath: cluster.directory.appendingPathComponent(name).path,
                toPath: cluster.dataDirectory(position))
            var arguments = cluster.arguments(position)
            arguments[1] = name
            try cluster.start(position, arguments)
        }
        try await eventually("a write succeeds") {
            try cluster.control("--user=alice:apw", "put", "app/new", "3").code == 0
        }
        for position in 0..<3 {
            let values = try cluster.control(
                "--user=alice:apw", "get", "app/", "--prefix", "--print-value-only", on: position)
            #expect(values.output == "2\n3\n目录\n", "\(values)")
        }
        let invalid = try cluster.control("--user=root:pw", "put", "cfg/n", "11")
        #expect(invalid.code == 1 && invalid.errors.contains("the rule for cfg/"), "\(invalid)")
        let lease = try cluster.control(
            "--user=root:pw", "lease", "timetolive", "2eafab30aa0eb9d8", "--keys")
        #expect(lease.output.contains("held"), "\(lease)")
    }

    @Test("a downloaded snapshot verifies", arguments: ["00d0c9c"])
    func snapshot(version: String) throws {
        let file = Self.folder.appendingPathComponent("\(version)/single.snap").path
        let result = try run(
            ProcessCluster.program("kvctl").path, ["snapshot", "status", file, "-w", "json"])
        #expect(result.code == 0, "\(result.errors)")
        #expect(result.output.contains("408"), "\(result.output)")
    }

    /// A restore keeps the keys unchanged, and raises the store's revision.
    @Test(
        "a snapshot and a data directory both restore with all keys", .needs(.xz),
        arguments: ["00d0c9c"])
    func restored(version: String) async throws {
        for source in ["single.snap", "single.tar.xz"] {
            let cluster = try ProcessCluster(size: 1)
            var path = Self.folder.appendingPathComponent("\(version)/\(source)").path
            if source.hasSuffix(".tar.xz") {
                try unpack("\(version)/\(source)", to: cluster.directory)
                path = cluster.directory.appendingPathComponent("single").path
            }
            let result = try run(
                ProcessCluster.program("kvctl").path,
                [
                    "snapshot", "restore", path, "--no-fence", "--name", "n0", "--data-dir",
                    cluster.dataDirectory(0), "--initial-cluster",
                    "n0=http://127.0.0.1:\(cluster.peerPorts[0])",
                ])
            try #require(result.code == 0, "\(result.errors)")
            try await cluster.startAllAndWait()
            let text = try Data(
                contentsOf: Self.folder.appendingPathComponent("\(version)/single.before.json"))
            let before = try Etcdserverpb_RangeResponse(jsonUTF8Data: text)
            let client = try await cluster.connect()
            var everything = Etcdserverpb_RangeRequest()
            (everything.key, everything.rangeEnd) = (Data([0]), Data([0]))
            let now = try Etcdserverpb_RangeResponse(
                serializedBytes: try await client.call(.range, try everything.serializedBytes()))
            #expect(now.kvs == before.kvs)
            #expect(now.header.revision > before.header.revision + 1_000_000_000)
            #expect(now.header.clusterID != before.header.clusterID)
            await client.connection.close()
        }
    }
}

/// From `71f2882` on, the data also has users, history, validation rules, last wills and a rollout.
/// `Python/cluster/released.py` compares all of it with the record.
extension ReleasedDataTests {
    private static let recordedVersions = [
        "71f2882", "15df691", "1967df7", "40d0898", "3b482b6", "74afe57e", "4d9cc6de", "f781ecea",
        "51ddaf73", "1d0bbdcc",
    ]
    /// The recorded change history must not age out.
    private static let flags = ["--change-history-days", "0"]

    private func path(_ file: String) -> String { Self.folder.appendingPathComponent(file).path }

    private func expectMatch(_ arguments: [String]) throws {
        try PythonScript.check("cluster/released.py", arguments)
    }

    @Test(
        "a single member's data directory opens with its whole recorded state",
        .needs(.curl, .python3, .xz),
        arguments: recordedVersions)
    func wholeState(version: String) async throws {
        try await expectWholeState(version: version, archive: "single")
    }

    /// The members listen on their recorded peer ports.
    @Test(
        "three members' data directories open with their whole recorded state",
        .needs(.curl, .python3, .xz), .alone)
    func wholeStateOfThree() async throws {
        try await expectWholeState(version: "71f2882", archive: "three")
    }

    private func expectWholeState(version: String, archive: String) async throws {
        let isSingle = archive == "single"
        let cluster = try ProcessCluster(
            size: isSingle ? 1 : 3, extraArguments: Self.flags,
            peerPorts: isSingle ? nil : [23_911, 23_921, 23_931])
        try unpack("\(version)/\(archive).tar.xz", to: cluster.directory)
        // The second round reads what this version wrote there.
        for _ in 0..<2 {
            for position in cluster.clientPorts.indices {
                let name = "n\(position + 1)"
                let directory = cluster.directory.path + (isSingle ? "/single" : "/three/\(name)")
                try cluster.start(
                    position,
                    cluster.arguments(position) + ["--name", name, "--data-dir", directory])
            }
            for (position, port) in cluster.clientPorts.enumerated() {
                try await cluster.waitForReadiness(position)
                try expectMatch(["state", "\(port)", path("\(version)/\(archive).before.json")])
            }
            for position in cluster.clientPorts.indices { cluster.kill9(position) }
        }
    }

    @Test(
        "a restore preserves the whole recorded state", .needs(.curl, .python3, .xz),
        arguments: recordedVersions, [true, false])
    func wholeRestoredState(version: String, isSnapshot: Bool) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        let source =
            isSnapshot ? path("\(version)/single.snap") : cluster.directory.path + "/single"
        if !isSnapshot {
            try unpack("\(version)/single.tar.xz", to: cluster.directory)
        } else if version == "71f2882" {
            let status = try String(
                contentsOfFile: path("\(version)/single.status.json"), encoding: .utf8)
            #expect(
                try cluster.control("snapshot", "status", source, "-w", "json").output == status)
        }
        let result = try cluster.control(
            "snapshot", "restore", source, "--no-fence", "--data-dir", cluster.dataDirectory(0))
        try #require(result.code == 0, "\(result.errors)")
        try cluster.startAll()
        try await cluster.waitForReadiness(0)
        // A restore compacts the history and assigns new member IDs.
        try expectMatch([
            "state", "\(cluster.clientPorts[0])", path("\(version)/single.before.json"), "history",
            "members",
        ])
    }

    @Test(
        "an agent serves its cached instances while no member runs", .needs(.curl, .xz),
        arguments: ["71f2882"])
    func agent(version: String) async throws {
        let cluster = try ProcessCluster(size: 1)
        try unpack("\(version)/agent.tar.xz", to: cluster.directory)
        let (directory, ports) = (cluster.directory.path + "/agent", try Ports.free(2))
        let agent = try BackgroundCommand(
            ProcessCluster.program("kvagent"),
            [
                "--config", directory + "/config", "--state", directory + "/state", "--node",
                "sample",
                "--address", "127.0.0.1", "--http", "127.0.0.1:\(ports[0])", "--dns",
                "127.0.0.1:\(ports[1])", "--endpoints", cluster.endpoints,
            ], in: cluster.directory)
        let before = try String(
            contentsOfFile: path("\(version)/agent.before.json"), encoding: .utf8)
        try await eventually(agent.errors) {
            try ProcessCluster.probe(ports[0], "/services/web").body == before
        }
        withExtendedLifetime(cluster) {}
    }

    /// Starts the recorded agent `second` on its unpacked state. Returns it and its HTTP port.
    private func startSecondAgent(
        _ version: String, for cluster: ProcessCluster, keyPrefix: String = "none"
    ) throws -> (BackgroundCommand, port: Int) {
        try unpack("\(version)/agent.tar.xz", to: cluster.directory)
        let (directory, port) = (cluster.directory.path + "/agent", try Ports.free(1)[0])
        // The agent must render it from its state.
        unlink(directory + "/config/templates/batch.conf")
        let agent = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            [
                // The state has file names that depend on the relative path of the definitions.
                "-C", directory, ProcessCluster.program("kvagent").path,
                "--config", "config", "--state", directory + "/state", "--node",
                "second", "--address", "127.0.0.1", "--http", "127.0.0.1:\(port)", "--dns", "none",
                "--consul-api", "--endpoints", cluster.endpoints, "--user", "root:sample-root",
                "--consul-token-file", directory + "/token", "--consul-kv-prefix", keyPrefix,
            ], in: cluster.directory)
        return (agent, port)
    }

    /// Starts the recorded single member on its unpacked data.
    private func startSingle(_ version: String, in cluster: ProcessCluster) async throws {
        try unpack("\(version)/single.tar.xz", to: cluster.directory)
        let directory = cluster.directory.path + "/single"
        try cluster.start(0, cluster.arguments(0) + ["--name", "n1", "--data-dir", directory])
        try await cluster.waitForReadiness(0)
    }

    @Test(
        "an agent keeps its registrations, and the store its overrides", .needs(.curl, .xz),
        arguments: [
            "15df691", "1967df7", "40d0898", "3b482b6", "74afe57e", "4d9cc6de", "f781ecea",
        ])
    func registrations(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        let (agent, port) = try startSecondAgent(version, for: cluster)
        // From the cache, while no member runs: shop-1 is drained.
        try await eventually(agent.errors) {
            let body = try ProcessCluster.probe(port, "/services/shop").body
            return body.contains(#"8081,"status":"maintenance""#) && body.contains(#""weight":7"#)
        }
        let registered = try ProcessCluster.probe(
            port, "/v1/agent/services?token=sample-token-0123456789"
        ).body
        #expect(registered.contains(#""shop-1""#) && registered.contains(#""shop-2""#))
        try await startSingle(version, in: cluster)
        let user = "--user=root:sample-root"
        // The second rule is in the log, after the snapshot.
        for key in ["doc/a.yaml", "doc/b.yaml"] {
            #expect(try cluster.control(user, "put", key, "[").errors.contains("the rule for"))
        }
        let listed = try cluster.control(user, "get", "--prefix", "/services/").output
        #expect(listed.contains("/services/.critical/shop/shop-1") && listed.contains("repair"))
    }

    @Test(
        "a passing TTL check, an external node and a Consul lock survive", .needs(.curl, .xz),
        arguments: [
            "1967df7", "40d0898", "3b482b6", "74afe57e", "4d9cc6de", "f781ecea",
        ])
    func consulState(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try await startSingle(version, in: cluster)
        let (agent, port) = try startSecondAgent(version, for: cluster, keyPrefix: "shop/")
        func get(_ path: String) throws -> String {
            try ProcessCluster.probe(port, "\(path)?token=sample-token-0123456789").body
        }
        // A new TTL check would start as critical.
        try await eventually(agent.errors) {
            try ProcessCluster.probe(port, "/status?text").body.contains("job/job-1: passing")
        }
        try await eventually(agent.errors) {
            try get("/v1/catalog/service/pg").contains(#""Node":"db""#)
        }
        let session = "afac0faa-00da-4a4c-95bf-287d304dcb68"
        try await eventually(agent.errors) { try get("/v1/session/list").contains(session) }
        let locks = try cluster.control("--user=root:sample-root", "locks", "-w", "json")
        #expect(locks.output.contains(#""key":"shop/leader","state":"held""#), "\(locks)")
        #expect(locks.output.contains(session), "\(locks)")
    }

    @Test(
        "kvctl run starts from its cache, and then updates the cache and the directory",
        .needs(.curl, .xz),
        arguments: [
            "1967df7", "40d0898", "3b482b6", "74afe57e", "4d9cc6de", "f781ecea",
        ])
    func clientFiles(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try unpack("\(version)/client.tar.xz", to: cluster.directory)
        let directory = cluster.directory.path + "/client"
        let user = "--user=root:sample-root"
        func expectPort(_ port: Int, timeout: String) throws {
            let result = try cluster.control(
                user, "run", "app/", "--once", "--command-timeout", timeout, "--cache",
                directory + "/app.cache", "--dir", directory + "/live", "--", "sh", "-c",
                #"echo "$NAME $PORT $(cat "$0/live/name") $(cat "$0/live/port")""#, directory)
            #expect(result.output == "shop \(port) shop \(port)\n", "\(result)")
        }
        try expectPort(80, timeout: "300ms")
        try await startSingle(version, in: cluster)
        let staged = try cluster.control(user, "get", "app/port", "--raw", "--as=a,tier=canary")
        #expect(staged.output == "81", "\(staged)")
        try #require(try cluster.control(user, "put", "app/port", "82").code == 0)
        try expectPort(82, timeout: "30s")
        cluster.kill9(0)
        try expectPort(82, timeout: "300ms")
    }

    @Test(
        "a stopped change stays stopped, and a new instance starts with the good values",
        .needs(.curl, .xz),
        arguments: [
            "40d0898", "3b482b6", "74afe57e", "4d9cc6de", "f781ecea", "51ddaf73", "1d0bbdcc",
        ])
    func stoppedChange(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try unpack("\(version)/client.tar.xz", to: cluster.directory)
        try await startSingle(version, in: cluster)
        let user = "--user=root:sample-root"
        let status = try cluster.control(user, "rollout", "status", "--app", "site", "--wait")
        #expect(status.code == 1 && (status.output + status.errors).contains("site-1"), "\(status)")
        let instance = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            [
                user, "--endpoints", cluster.endpoints, "run", "site/", "--expand",
                "--config-profile", "prod", "--app", "site", "--max-unavailable", "1", "--cache",
                cluster.directory.path + "/client/site.cache", "--", "sh", "-c",
                "echo $MODE; exec sleep infinity",
            ], in: cluster.directory)
        try await eventually(instance.errors) { !instance.output.isEmpty }
        #expect(instance.output == "good\n", "\(instance.errors)")
        withExtendedLifetime(cluster) {}
    }

    @Test(
        "an instance without a cache starts with the proven version of each prefix",
        .needs(.curl, .xz),
        arguments: ["3b482b6", "74afe57e", "4d9cc6de", "f781ecea", "51ddaf73", "1d0bbdcc"])
    func provenVersion(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try await startSingle(version, in: cluster)
        let instance = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            [
                "--user=root:sample-root", "--endpoints", cluster.endpoints, "run", "common/",
                "cart/", "--app", "cart", "--max-unavailable", "1", "--", "sh", "-c",
                "echo $MODE $REGION; exec sleep infinity",
            ], in: cluster.directory)
        try await eventually(instance.errors) { !instance.output.isEmpty }
        #expect(instance.output.hasPrefix("good us\n"), "\(instance.errors)")
        withExtendedLifetime(cluster) {}
    }

    @Test(
        "an undo that 0.6.0 began is completed by its revision, and a lock keeps its holder",
        .needs(.curl, .xz),
        arguments: ["3b482b6", "74afe57e", "4d9cc6de", "f781ecea", "51ddaf73", "1d0bbdcc"])
    func interruptedCommands(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try await startSingle(version, in: cluster)
        let user = "--user=root:sample-root"
        func countKeys() throws -> String {
            try cluster.control(user, "get", "--prefix", "--count-only", "bulk").output
        }
        #expect(try countKeys() == "128\n")
        let undo = try cluster.control(user, "undo", "bulk", "--revision=599", "--yes")
        #expect(undo.code == 0, "\(undo)")
        #expect(try countKeys() == "140\n")
        let locks = try cluster.control(user, "locks", "locks/report")
        #expect(locks.output.contains("sample-host"), "\(locks)")
    }

    @Test(
        "a directory that was restored alone starts with its whole state",
        .needs(.curl, .python3, .xz),
        arguments: [
            ("3b482b6", "alone"), ("74afe57e", "restored"), ("4d9cc6de", "restored"),
            ("f781ecea", "restored"),
        ])
    func restoredAlone(version: String, archive: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try unpack("\(version)/\(archive).tar.xz", to: cluster.directory)
        try cluster.start(
            0, cluster.arguments(0) + ["--data-dir", cluster.directory.path + "/alone"])
        try await cluster.waitForReadiness(0)
        try expectMatch([
            "state", "\(cluster.clientPorts[0])", path("\(version)/single.before.json"), "history",
            "members",
        ])
    }

    @Test(
        "a template that must not be empty keeps its last instances", .needs(.curl, .xz),
        arguments: ["3b482b6", "74afe57e", "4d9cc6de", "f781ecea"])
    func guardedTemplate(version: String) async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: Self.flags)
        try await startSingle(version, in: cluster)
        let (agent, _) = try startSecondAgent(version, for: cluster)
        let file = cluster.directory.path + "/agent/config/templates/batch.conf"
        try await eventually(agent.errors) {
            (try? String(contentsOfFile: file, encoding: .utf8)) == "7070"
        }
        withExtendedLifetime(cluster) {}
    }

    @Test(
        "the changes, restores and file records of 0.7.0 keep their meaning", .needs(.python3),
        arguments: ["identities", "stopped_import", "restores", "interrupted_files"])
    func records(scenario: String) throws {
        try PythonScript.check("cluster/released_records.py", [scenario, PythonScript.programs])
    }

    @Test(
        "the stops, stalls, drains and file records of 0.8.0 keep their meaning",
        .needs(.python3), arguments: ["unfinished_changes", "node_drain", "file_records"])
    func laterRecords(scenario: String) throws {
        try PythonScript.check("cluster/released_records.py", [scenario, PythonScript.programs])
    }

    @Test(
        "the recycled log, journal, statuses and tokens of 0.9.0 keep their meaning",
        .needs(.python3), arguments: ["recycled_log", "file_journal", "statuses", "restored_token"])
    func latestRecords(scenario: String) throws {
        try PythonScript.check("cluster/released_records.py", [scenario, PythonScript.programs])
    }

    @Test(
        "the statuses, agent state and CA of 0.10.0 keep their meaning", .needs(.python3),
        arguments: ["omitted_keys", "loaded_file", "certificate_authority"])
    func recordsWithCertificates(scenario: String) throws {
        try PythonScript.check("cluster/released_records.py", [scenario, PythonScript.programs])
    }

    @Test(
        "the log, secrets, readers, files and agent state of 0.11.0 keep their meaning",
        .needs(.python3),
        arguments: [
            "padded_log", "audit_log", "secret_marks", "lost_instance", "versioned_directory",
            "broken_template",
        ])
    func recordsWithSecrets(scenario: String) throws {
        try PythonScript.check("cluster/released_records.py", [scenario, PythonScript.programs])
    }

    @Test("an encrypted backup of 0.11.0 is rotated and restored", .needs(.python3, .age))
    func encryptedBackup() throws {
        try PythonScript.check(
            "cluster/released_records.py", ["encrypted_backup", PythonScript.programs])
    }

    /// The source listens on its recorded peer port.
    @Test("a member that 0.8.0 restored still fences its source", .needs(.python3), .alone)
    func pendingFence() throws {
        try PythonScript.check(
            "cluster/released_records.py", ["pending_fence", PythonScript.programs])
    }

    @Test("every flag and subcommand exists, unless the changelog removes it", .needs(.python3))
    func options() throws {
        let directory = ProcessCluster.program("kvctl").deletingLastPathComponent().path
        let removed = ["kvctl undo --resume"]
        try expectMatch(["options", directory, path("1d0bbdcc/options.txt")] + removed)
    }
}
