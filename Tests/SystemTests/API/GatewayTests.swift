import EtcdWire
import Foundation
import MartletProcessSupport
import Testing

@testable import KVServer

/// Tests the JSON gateway of real members with curl and with our own client.
@Suite("JSON over HTTP", .serialized)
struct GatewayTests {
    /// Returns curl's output, with each response header reduced to its revision.
    private func curl(
        _ cluster: ProcessCluster, _ path: String, _ body: String, _ options: String...
    ) throws -> String {
        let url = "http://127.0.0.1:\(cluster.clientPorts[0])\(path)"
        let result = try run("curl", ["-sS"] + options + [url, "-d", body])
        #expect(result.code == 0, "\(result.errors)")
        let header = /"header":{[^}]*"revision":"(\d+)"[^}]*}/
        return result.output.replacing(header) { "r\($0.1)" }
    }

    @Test("key, transaction and lease responses match byte for byte", .needs(.curl))
    func curl() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let pair = { "{\"key\":\"\(base64($0))\",\"value\":\"\(base64($1))\"}" }
        #expect(try curl(cluster, "/v3/kv/put", pair("a", "1")) == "{r2}")
        #expect(
            try curl(
                cluster, "/v3/kv/put", "{\"key\":\"YQ==\",\"value\":\"Mg==\",\"prev_kv\":true}")
                    == """
                    {r3,"prev_kv":{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1",\
                    "value":"MQ=="}}
                    """)
        #expect(
            try curl(cluster, "/v3beta/kv/range", "{\"key\":\"YQ==\",\"rangeEnd\":\"Yg==\"}") == """
                {r3,"kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"3","version":"2",\
                "value":"Mg=="}],"count":"1"}
                """)
        #expect(try curl(cluster, "/v3/kv/range", "{\"key\":\"Yg==\"}") == "{r3}")
        // As Patroni sends it: a comparison without `result` means equality, and transactions are
        // nested.
        let txn = """
            {"compare":[{"key":"YQ==","target":"CREATE","create_revision":"0"}],"failure":[
            {"request_txn":{"compare":[{"key":"YQ==","target":"VALUE","value":"Mg=="}],
            "success":[{"request_put":\(pair("a", "3"))}]}}]}
            """
        #expect(
            try curl(cluster, "/v3/kv/txn", txn) == """
                {r4,"responses":[{"response_txn":{"header":{},"succeeded":true,"responses":[\
                {"response_put":{r4}}]}}]}
                """)
        #expect(
            try curl(cluster, "/v3/lease/grant", "{\"TTL\":60,\"ID\":\"77\"}")
                == "{r4,\"ID\":\"77\",\"TTL\":\"60\"}")
        #expect(
            try curl(cluster, "/v3/kv/deleterange", "{\"key\":\"YQ==\"}")
                == "{r5,\"deleted\":\"1\"}")
        #expect(try curl(cluster, "/v3/kv/deleterange", "{\"key\":\"YQ==\"}") == "{r5}")
        #expect(try curl(cluster, "/v3/kv/compaction", "{\"revision\":5}") == "{r5}")
    }

    @Test("each message of a stream is a chunk and a line", .needs(.curl)) func chunks()
        async throws
    {
        let cluster = try await ProcessCluster.started(size: 1)
        let response = try curl(
            cluster, "/v3/lease/keepalive", "{\"ID\":1} {\"ID\":2}", "--raw", "-i")
        let lines = response.split(separator: "\r\n", omittingEmptySubsequences: false)
        #expect(lines.first == "HTTP/1.1 200 OK")
        let body = lines.drop { !$0.isEmpty }.dropFirst()
        // Each chunk's size precedes its line.
        #expect(body.count == 7, "\(response)")
        #expect(Array(body)[1] == "{\"result\":{r1,\"ID\":\"1\"}}\n")
        #expect(Array(body)[3] == "{\"result\":{r1,\"ID\":\"2\"}}\n")
        #expect(Array(body)[4] == "0")
    }

    @Test("every method responds as it does over gRPC") func methods() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        let grpc = try await cluster.connect()
        // Only the first empty compaction request succeeds, so use that one up.
        try await grpc.compact(revision: 0)
        var codes: [Int: Int] = [:]
        // Skip these, because a second lock request would wait for the first.
        let waiting: [RPCMethod] = [.lock, .campaign]
        for method in RPCMethod.allCases
        where !method.isServerStreaming && !waiting.contains(method) {
            guard let path = method.gatewayPath else { continue }
            for prefix in ["/v3/", "/v3beta/"] {
                let (status, body) = try await client.call(prefix + path, "{}")
                let code = body["code"] as? Int ?? 0
                codes[code, default: 0] += 1
                do {
                    _ = try await grpc.call(method, [])
                    #expect(status == 200 && code == 0, "\(path): \(body)")
                } catch {
                    #expect(status == error.status.code.httpStatus, "\(path): \(body)")
                    #expect(code == error.status.code.rawValue, "\(path): \(body)")
                    #expect(body["message"] as? String == error.status.message)
                    #expect(body["error"] as? String == error.status.message)
                }
            }
        }
        #expect(codes[0, default: 0] >= 10 && codes[3, default: 0] >= 4 && codes.count > 3)
        await client.close()
    }

    @Test(
        "an invalid request gets an error that explains the cause", .needs(.curl),
        arguments: [
            (
                "/v3/kv/range", "{\"key\":", 400, 3,
                "key: expected a value, found the end of the input"
            ),
            (
                "/v3/kv/range", "{\"key\":\"#\"}", 400, 3,
                "key: the value is not valid base64 (byte 7"
            ),
            ("/v3/kv/range", "{\"keys\":1}", 400, 3, "etcdserver: key is not provided"),
            ("/v3/kv/range", "{} {}", 400, 3, "expected only one message (byte 3"),
            ("/v3/kv/range", "{}", 400, 3, "etcdserver: key is not provided"),
            ("/v3/kv/range", "{\"key\":\"YQ==\",\"revision\":9}", 400, 11, "etcdserver: mvcc: req"),
            ("/v3/lease/revoke", "{\"ID\":5}", 404, 5, "etcdserver: requested lease not found"),
            ("/v3/auth/authenticate", "{\"name\":\"a\"}", 400, 9, "etcdserver: authentication is"),
            (
                "/v3/kv/wrong", "{}", 404, 5,
                "404 page not found: the paths are /actuator/…, /health,"
            ),
            ("/v3/../etc/passwd", "{}", 404, 5, "404 page not found"),
            ("/v3/kv/range/", "{}", 404, 5, "404 page not found"),
        ] as [(String, String, Int, Int, String)])
    func badRequest(
        path: String, body: String, status: Int, code: Int, message: String
    ) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        let response = try await client.call(path, body)
        #expect(response.status == status && response.body["code"] as? Int == code, "\(response)")
        let text = try #require(response.body["message"] as? String)
        #expect(text.hasPrefix(message), "\(text)")
        #expect(response.body["error"] as? String == text)
        await client.close()
    }

    @Test("the error details carry the explanation that etcd's message lacks", .needs(.curl))
    func details() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        let value = String(repeating: "A", count: 4 * 600_000)
        let response = try await client.call(
            "/v3/kv/put", "{\"key\":\"YQ==\",\"value\":\"\(value)\"}")
        #expect(response.status == 400)
        #expect(response.body["message"] as? String == "etcdserver: request is too large")
        let detail = try #require((response.body["details"] as? [GatewayClient.Object])?.first)
        #expect(detail["@type"] as? String == "type.googleapis.com/google.rpc.DebugInfo")
        #expect(
            detail["detail"] as? String
                == "member n0: the request has 1800007 bytes, --max-request-bytes allows 1572864")
        await client.close()
    }

    @Test("streaming methods report errors in the stream error format", .needs(.curl))
    func streamErrors() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        for (path, body, http, code) in [
            ("/v3/watch", "", 400, 3), ("/v3/watch", "{\"create_request\":1}", 400, 3),
        ] {
            let response = try await client.call(path, body)
            let error = try #require(response.body["error"] as? GatewayClient.Object)
            #expect(response.status == http && error["http_code"] as? Int == http)
            #expect(error["grpc_code"] as? Int == code && error["code"] as? Int == code)
            #expect(error["http_status"] is String && error["message"] is String)
        }
        await client.close()
    }

    @Test("one request can create several watches, and compacted or rejected ones are reported")
    func watches() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let port = cluster.clientPorts[0]
        let writer = try await RawClient.connect(port: port)
        for number in 0..<5 { _ = try await writer.put("a", "\(number)") }
        try await writer.compact(revision: 4)
        let client = try await GatewayClient.connect(port: port)
        try await client.send(
            "/v3/watch",
            """
            {"create_request":{"key":"YQ==","watch_id":"7"}}
            {"createRequest":{"key":"Yg==","watchId":8,"filters":["NODELETE"]}}
            {"create_request":{"key":"YQ==","start_revision":"2","watch_id":9}}
            {"create_request":{"key":"YQ==","watch_id":7}}
            """)
        #expect(try await client.status() == 200)
        var created: [String] = []
        var canceled: GatewayClient.Object = [:]
        var refused: GatewayClient.Object = [:]
        while created.count < 3 || canceled.isEmpty || refused.isEmpty {
            let response = try await client.result()
            let id = response["watch_id"] as? String ?? ""
            if response["canceled"] == nil {
                created.append(id)
            } else if response["created"] == nil {
                canceled = response
            } else {
                refused = response
            }
        }
        #expect(created == ["7", "8", "9"])
        #expect(canceled["watch_id"] as? String == "9")
        #expect(canceled["compact_revision"] as? String == "4")
        #expect(refused["watch_id"] as? String == "-1")
        // The watches continue after the request body has ended.
        _ = try await writer.put("b", "1")
        let response = try await client.result()
        let event = try #require((response["events"] as? [GatewayClient.Object])?.first)
        #expect(response["watch_id"] as? String == "8" && event["type"] == nil)
        #expect((event["kv"] as? GatewayClient.Object)?["value"] as? String == "MQ==")
        await client.close()
    }

    @Test("a member that shuts down ends its watches with the reason") func stopping() async throws
    {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        try await client.send("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}")
        #expect(try await client.status() == 200)
        #expect(try await client.result()["created"] as? Bool == true)
        #expect(cluster.terminate(0) == 0)
        let line = try #require(try await client.line())
        let error = try #require(line["error"] as? GatewayClient.Object)
        #expect(error["message"] as? String == "etcdserver: server stopped")
        #expect(error["grpc_code"] as? Int == 14 && error["http_code"] as? Int == 503)
        #expect(try await client.line() == nil)
    }

    @Test(
        "without a leader, require-leader streams are rejected and other requests honour their timeout",
        .needs(.curl))
    func noLeader() async throws {
        let cluster = try ProcessCluster(
            size: 3, extraArguments: [ProcessCluster.withoutWaiting, "--election-timeout", "500"])
        try cluster.start(0)
        let url = "http://127.0.0.1:\(cluster.clientPorts[0])"
        func answer(_ path: String, _ header: String) throws -> String {
            try run(
                "curl", ["-sS", "-m", "10", "-H", header, url + path, "-d", "{\"ID\":1}"]
            ).output
        }
        try await eventually("a stream is rejected") {
            try answer("/v3/lease/keepalive", "Grpc-Metadata-hasleader: true")
                .contains(
                    "{\"error\":{\"grpc_code\":14,\"http_code\":503,\"message\":\"etcdserver: no l")
        }
        let late = try answer("/v3/lease/timetolive", "Grpc-Timeout: 50m")
        #expect(late.contains("\"code\":4") || late.contains("\"code\":14"), "\(late)")
    }

    @Test("--enable-grpc-gateway=false disables the gateway", .needs(.curl)) func disabled()
        async throws
    {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--enable-grpc-gateway=false"])
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        let response = try await client.call("/v3/kv/range", "{\"key\":\"YQ==\"}")
        #expect(response.status == 404)
        #expect((response.body["error"] as? String)?.hasPrefix("404 page not found") == true)
    }
}
