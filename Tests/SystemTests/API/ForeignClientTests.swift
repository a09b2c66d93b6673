import Foundation
import MartletProcessSupport
import Testing

/// Runs unmodified third-party clients against a three-member cluster.
@Suite("Foreign clients", .serialized)
struct ForeignClientTests {
    /// Runs a script against a member. The etcd3 package needs the pure-Python protobuf.
    private func expectOK(_ script: String, _ cluster: ProcessCluster, _ member: Int) throws {
        let result = try run(
            PythonScript.interpreter,
            [PythonScript.path(script), "\(cluster.clientPorts[member])"],
            environment: ["PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"])
        #expect(result.output == "ok\n", "\(result.errors)")
    }

    @Test(
        "the Python package etcd3 works through each member", .needs(.pythonClients),
        arguments: 0..<3)
    func pythonEtcd3(member: Int) async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("etcd3_walkthrough.py", cluster, member)
    }

    @Test(
        "the Python package etcd3gw works through each member", .needs(.pythonClients),
        arguments: 0..<3)
    func pythonEtcd3GW(member: Int) async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("etcd3gw_walkthrough.py", cluster, member)
    }

    @Test("Patroni's etcd3 store works with two Patroni nodes", .needs(.pythonClients))
    func patroni() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("patroni_store.py", cluster, 2)
    }

    @Test("requests in the form that APISIX sends are served", .needs(.pythonClients))
    func apisix() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("apisix_habits.py", cluster, 0)
    }

    @Test(
        "the Python package websocket-client works with the gateway's streams",
        .needs(.pythonClients))
    func webSocket() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("websocket_streams.py", cluster, 1)
    }

    @Test("a large watch message is one chunk, line or WebSocket message", .needs(.pythonClients))
    func largeWatchMessage() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("etcd_api/large_watch_message.py", cluster, 1)
    }

    @Test("grpcio receives every status code and message", .needs(.pythonClients), arguments: 0..<3)
    func grpcio(member: Int) async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("grpcio_errors.py", cluster, member)
    }

    @Test(
        "grpcio works as generated clients and service meshes use it", .needs(.pythonClients),
        arguments: 0..<3)
    func grpcioHabits(member: Int) async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try expectOK("grpcio_habits.py", cluster, member)
    }

    @Test(
        "etcdctl's key, transaction, lease, status and snapshot commands work", .needs(.etcdctl))
    func etcdctl() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let endpoints = cluster.clientPorts.map { "127.0.0.1:\($0)" }
        @discardableResult
        func ctl(
            _ arguments: String..., on endpoint: String? = nil, input: String? = nil
        ) throws -> String {
            let result = try run(
                "etcdctl", ["--endpoints", endpoint ?? endpoints[0]] + arguments,
                environment: ["ETCDCTL_API": "3"], input: input)
            #expect(result.code == 0, "etcdctl \(arguments): \(result.errors)")
            return result.output
        }
        #expect(try ctl("put", "greeting", "hello") == "OK\n")
        for endpoint in endpoints {
            #expect(try ctl("get", "greeting", on: endpoint) == "greeting\nhello\n")
        }
        try ctl("put", "greeting", "again", on: endpoints[1])
        #expect(
            try ctl("get", "--prefix", "gre", "--keys-only", on: endpoints[2]) == "greeting\n\n")
        let txn = try ctl(
            "txn", on: endpoints[2],
            input:
                "value(\"greeting\") = \"again\"\n\nput greeting done\nget greeting\n\nput x y\n\n")
        #expect(txn == "SUCCESS\n\nOK\n\ngreeting\ndone\n")
        #expect(try ctl("del", "greeting") == "1\n")

        let grant = try ctl("lease", "grant", "600")
        let lease = String(grant.split(separator: " ")[1])
        try ctl("put", "service", "here", "--lease", lease, on: endpoints[1])
        for endpoint in endpoints {
            let left = try ctl("lease", "timetolive", lease, "--keys", on: endpoint)
            #expect(left.contains("attached keys([service])"))
        }
        #expect(
            try ctl("lease", "keep-alive", "--once", lease, on: endpoints[2]).contains("TTL(600)"))
        #expect(try ctl("lease", "list", on: endpoints[1]).contains(lease))
        #expect(try ctl("lease", "revoke", lease, on: endpoints[2]) == "lease \(lease) revoked\n")
        #expect(try ctl("get", "service") == "")

        #expect(try ctl("member", "list").split(separator: "\n").count == 3)
        let status = try ctl(
            "endpoint", "status", "--cluster", "-w", "json")
        #expect(status.components(separatedBy: "\"Endpoint\"").count == 4)
        #expect(try ctl("endpoint", "hashkv", "--cluster").split(separator: "\n").count == 3)
        // A hash covers only what the member has applied, and an idle follower learns of the last
        // commit with the next heartbeat. A linearizable read makes it apply that commit.
        for endpoint in endpoints { #expect(try ctl("get", "service", on: endpoint) == "") }
        let hashes = Set(
            try ctl("endpoint", "hashkv", "--cluster").split(separator: "\n")
                .map { $0.split(separator: " ").last! })
        #expect(hashes.count == 1)
        #expect(try ctl("defrag").contains("Finished defragmenting"))
        let file = cluster.directory.appendingPathComponent("snapshot").path
        try ctl("snapshot", "save", file)
        let size = try FileManager.default.attributesOfItem(atPath: file)[.size] as? Int
        // etcd's tools recognize a complete snapshot by whole sectors and a trailing SHA-256.
        #expect(try #require(size) % 512 == 32)
        let revision = try ctl("get", "service", "-w", "json")
        #expect(revision.contains("\"revision\""))
    }

    @Test("an etcdctl watch sees a change made through another member", .needs(.etcdctl))
    func etcdctlWatch() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let watch = Process()
        watch.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        watch.arguments = [
            "etcdctl", "--endpoints", "127.0.0.1:\(cluster.clientPorts[0])", "watch", "--prefix",
            "config/",
        ]
        watch.environment = ProcessInfo.processInfo.environment.merging(["ETCDCTL_API": "3"]) { $1 }
        let output = Pipe()
        watch.standardOutput = output
        watch.standardError = FileHandle.nullDevice
        try watch.run()
        // The watch starts at an unknown time, so keep writing until it prints an event.
        let client = try await cluster.connect(1)
        let reader = Task.detached { () -> String in
            var text = ""
            while text.split(separator: "\n").count < 3 {
                let piece = output.fileHandleForReading.availableData
                if piece.isEmpty { break }
                text += String(decoding: piece, as: UTF8.self)
            }
            return text
        }
        let writer = Task {
            let deadline = ContinuousClock.now + hangLimit
            while ContinuousClock.now < deadline, !Task.isCancelled {
                _ = try await client.put("config/x", "v")
                try await Task.sleep(for: .milliseconds(50))
            }
            watch.terminate()  // Unblocks the reader if no event arrived.
        }
        let seen = await reader.value
        writer.cancel()
        #expect(seen.hasPrefix("PUT\nconfig/x\n"), "\(seen)")
        watch.terminate()
        watch.waitUntilExit()
    }

    @Test("every put that h2load sends is applied", .needs(.h2load))
    func h2load() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        var message: [UInt8] = [0x0a, 4] + Array("load".utf8) + [0x12, 3] + Array("abc".utf8)
        message = [0] + [0, 0, 0, UInt8(message.count)] + message
        let file = cluster.directory.appendingPathComponent("put.bin")
        try Data(message).write(to: file)
        let result = try run(
            "h2load",
            [
                "-c", "8", "-m", "16", "-n", "4000", "-H", "content-type: application/grpc", "-H",
                "te: trailers", "-d", file.path,
                "http://127.0.0.1:\(cluster.clientPorts[2])/etcdserverpb.KV/Put",
            ])
        #expect(result.output.contains("4000 succeeded, 0 failed, 0 errored, 0 timeout"))
        // h2load ignores grpc-status, so check the key's version.
        let client = try await cluster.connect()
        #expect(try await client.version(of: "load") == 4_000)
    }
}
