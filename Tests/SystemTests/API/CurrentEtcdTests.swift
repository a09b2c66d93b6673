import EtcdMessages
import Foundation
import MartletProcessSupport
import Testing

/// Small things that scripts and tools written for etcd 3.7 rely on.
@Suite("Behaviour of etcd 3.7", .serialized, .needs(.curl))
struct CurrentEtcdTests {
    @Test("an empty store has a size, because etcdctl divides by it")
    func emptySize() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.started(size: 1)
        let client: RawClient = try await cluster.connect()
        let status: Etcdserverpb_StatusResponse = try await client.status()
        #expect(status.dbSize > 0 && status.dbSizeInUse == status.dbSize)
        await client.connection.close()
        #expect(cluster.isRunning(0))
    }

    @Test("AuthStatus needs no login", .needs(.etcdctl))
    func authStatus() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        let url = "http://127.0.0.1:\(cluster.clientPorts[0])/v3/auth/"
        #expect(
            try run("curl", ["-s", url + "status", "-d", "{}"]).output.contains(#""enabled":true"#))
        #expect(
            try run("curl", ["-s", url + "user/list", "-d", "{}"]).output.contains(
                "user name is empty"))
    }

    @Test("the parents of the data directory are created, and the probes have etcd's fields")
    func startup() async throws {
        let cluster = try ProcessCluster(size: 1)
        let nested = cluster.directory.path + "/a//b/data/"
        try cluster.start(
            0, cluster.arguments(0).map { $0 == cluster.dataDirectory(0) ? nested : $0 })
        try await cluster.waitUntilServing()
        #expect(FileManager.default.fileExists(atPath: nested + "lock"))
        let port = cluster.clientPorts[0]
        #expect(try ProcessCluster.probe(port, "/version").body.contains(#""storage":"3."#))
        #expect(try ProcessCluster.probe(port, "/readyz/non_learner") == (200, "ok\n"))
    }

    @Test("metrics count keys, watches and leases")
    func counts() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script("for key in a b c d; do $KVCTL put $key 1; done; $KVCTL del d")
        _ = try await harness.client.grantLease(seconds: 600)
        let stream = try await harness.client.watch("a", count: 5)
        let metrics = try ProcessCluster.probe(harness.cluster.clientPorts[0], "/metrics").body
        for line in [
            "etcd_debugging_mvcc_keys_total 3", "etcd_debugging_mvcc_watcher_total 5",
            "etcd_debugging_mvcc_watch_stream_total 1", "martlet_leases 1",
            "etcd_debugging_mvcc_current_revision 6", "etcd_debugging_mvcc_slow_watcher_total 0",
            "etcd_mvcc_put_total 4", "etcd_mvcc_delete_total 1",
            #"etcd_cluster_version{cluster_version="3.6"} 1"#,
        ] {
            #expect(metrics.contains("\n\(line)\n"), "\(line)")
        }
        #expect(metrics.contains(/\netcd_disk_wal_write_bytes_total [1-9]/))
        stream.cancel()
    }

    @Test("metrics count each event of a lease")
    func leaseEvents() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            $KVCTL lease grant 2
            id=$($KVCTL lease grant 600 | cut -d ' ' -f 2)
            $KVCTL lease keep-alive --once $id && $KVCTL lease revoke $id
            """)
        let lines = [
            "lease_granted_total 2", "lease_renewed_total 1", "lease_revoked_total 2",
            "server_lease_expired_total 1",
        ]
        try await eventually("the counts are \(lines)") {
            let metrics = try ProcessCluster.probe(harness.cluster.clientPorts[0], "/metrics").body
            return lines.allSatisfy { metrics.contains("\netcd_debugging_\($0)\n") }
        }
    }

    @Test("kvctl get streams a large range, and prints what one Range returns")
    func streamedGet() async throws {
        let harness = try await KvctlHarness()
        for number in 0..<400 { _ = try await harness.client.put("k/\(number)", "v\(number)") }
        for flags in ["", "--keys-only", "--print-value-only", "--rev 350"] {
            let (streamed, whole) = (
                try harness.script("$KVCTL get --prefix k/ \(flags)"),
                try harness.script("$KVCTL get --prefix k/ --limit 1000 \(flags)")
            )
            #expect(streamed == whole && whole.contains("340\n"))
        }
        let metrics = try ProcessCluster.probe(harness.cluster.clientPorts[0], "/metrics").body
        #expect(metrics.contains(#"grpc_method="RangeStream"} 4"#))
    }
}
