import Foundation
import ProcessSupport
import Testing

/// Small things that scripts and tools written for etcd 3.7 rely on.
@Suite("Behaviour of etcd 3.7", .serialized, .needs(.curl))
struct CurrentEtcdTests {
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
            "etcd_debugging_mvcc_current_revision 6",
            #"etcd_cluster_version{cluster_version="3.6"} 1"#,
        ] {
            #expect(metrics.contains("\n\(line)\n"), "\(line)")
        }
        stream.cancel()
    }
}
