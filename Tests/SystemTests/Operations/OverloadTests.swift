import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// Tests real processes under many concurrent clients and with silent connections.
@Suite("Overload", .serialized)
struct OverloadTests {
    private static let smallBudget: [String] = ["--client-memory-bytes", "16777216"]
    private static let megabyte: [UInt8] = [UInt8](repeating: 7, count: 1_000_000)

    /// Sends a request once, with a deadline that is long enough for a loaded machine.
    @discardableResult
    private static func call(
        _ method: RPCMethod, _ message: [UInt8], by client: RawClient
    ) async throws -> [UInt8] {
        try await client.connection.unary(
            GRPCRequest(path: method.path, timeoutNanoseconds: hangLimitNanoseconds), message)
    }

    private static func list(_ prefix: String) -> [UInt8] {
        var request: RangeRequest = RangeRequest()
        request.key = Array(prefix.utf8)[...]
        request.rangeEnd = RawClient.end(ofPrefix: prefix)
        var message: [UInt8] = []
        request.encode(into: &message)
        return message
    }

    private static func metric(_ name: String, of cluster: ProcessCluster) throws -> Double {
        let text: String = try ProcessCluster.probe(cluster.clientPorts[0], "/metrics").body
        let line: Substring? = text.split(separator: "\n").first { $0.hasPrefix(name + " ") }
        return try #require(line.flatMap { Double($0.dropFirst(name.count + 1)) }, "\(name)")
    }

    private static func waitUntilMemoryIsReleased(_ cluster: ProcessCluster) async throws {
        try await eventually("the client memory is released") {
            try metric("martlet_client_memory_bytes", of: cluster) < 10_000
        }
    }

    @Test("30 simultaneous logins of one user all succeed", .needs(.etcdctl))
    func logins() async throws {
        // At the default cost, the logins must queue.
        let cluster: ProcessCluster = try await ProcessCluster.withUsers(
            size: 1, extraArguments: ["--bcrypt-cost=10"])
        let port: Int = cluster.clientPorts[0]
        var request: Etcdserverpb_AuthenticateRequest = Etcdserverpb_AuthenticateRequest()
        (request.name, request.password) = ("alice", "secret")
        let message: [UInt8] = try request.serializedBytes()
        try await concurrently(0..<30, width: 30) { _ in
            let client: RawClient = try await RawClient.connect(port: port)
            let response: [UInt8] = try await Self.call(.authenticate, message, by: client)
            #expect(try !Etcdserverpb_AuthenticateResponse(serializedBytes: response).token.isEmpty)
            await client.connection.close()
        }
        #expect(cluster.isRunning(0))
    }

    @Test("1,000 simultaneous large range requests all succeed")
    func lists() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let port: Int = cluster.clientPorts[0]
        // The total exceeds the size of a range that is read in one step.
        try await concurrently(0..<30, width: 16) { number in
            try await client.put("list/\(number)", bytes: Array(Self.megabyte.prefix(9_000)))
        }
        let size: Int = try await Self.call(.range, Self.list("list/"), by: client).count
        try #require(size > 30 * 9_000)
        try await concurrently(0..<20, width: 20) { _ in
            let reader: RawClient = try await RawClient.connect(port: port)
            try await concurrently(0..<50, width: 50) { _ in
                let count: Int = try await Self.call(.range, Self.list("list/"), by: reader).count
                #expect(count == size)
            }
            await reader.connection.close()
        }
        await client.connection.close()
        #expect(cluster.isRunning(0))
    }

    @Test(
        "clients that do not read are disconnected, and a light client keeps working", .needs(.curl)
    )
    func eviction() async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: Self.smallBudget)
        let modest = try await cluster.connect()
        try await modest.put("big/0", bytes: Self.megabyte)
        // With so small a window, responses stay in the member instead of the kernel's buffers.
        var limits: HTTP2Limits = HTTP2Limits()
        limits.streamReceiveWindowBytes = 65_535
        var stalled: [RawClient] = []
        var streams: [GRPCClientStream] = []
        for _ in 0..<40 {
            let client: RawClient = try await RawClient.connect(
                port: cluster.clientPorts[0], limits: limits)
            _ = try await client.status()
            try await client.connection.channel.setOption(.autoRead, value: false).get()
            stalled.append(client)
        }
        for client in stalled + stalled + stalled {
            let stream: GRPCClientStream = client.connection.openStream(
                GRPCRequest(path: RPCMethod.range.path))
            try await stream.send(Self.list("big/"))
            stream.finishSending()
            streams.append(stream)
        }
        var round: Int = 0
        try await eventually("a stalled connection is closed") {
            round += 1
            _ = try await modest.put("modest", "\(round)")
            #expect(try await modest.all(prefix: "modest") == ["modest": "\(round)"])
            return try Self.metric("martlet_client_connections_evicted_total", of: cluster) > 0
        }
        withExtendedLifetime(streams) {}
        for client in stalled { await client.connection.close() }
        try await Self.waitUntilMemoryIsReleased(cluster)
        #expect(try await modest.all(prefix: "big/").count == 1)
        await modest.connection.close()
    }

    @Test("ranges of large values stay within the budget while no client reads", .needs(.curl))
    func largeValues() async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: Self.smallBudget)
        let client = try await cluster.connect()
        for number in 0..<5 { try await client.put("big/\(number)", bytes: Self.megabyte) }
        var limits = HTTP2Limits()
        limits.streamReceiveWindowBytes = 65_535
        var stalled: [RawClient] = []
        for _ in 0..<80 {
            let reader = try await RawClient.connect(port: cluster.clientPorts[0], limits: limits)
            _ = try await reader.status()
            try await reader.connection.channel.setOption(.autoRead, value: false).get()
            stalled.append(reader)
        }
        var streams: [GRPCClientStream] = []
        for reader in stalled {
            let stream = reader.connection.openStream(GRPCRequest(path: RPCMethod.range.path))
            try await stream.send(Self.list("big/"))
            stream.finishSending()
            streams.append(stream)
        }
        var peak = 0.0
        try await eventually("a stalled connection is closed") {
            peak = max(peak, try Self.metric("martlet_client_memory_bytes", of: cluster))
            return try Self.metric("martlet_client_connections_evicted_total", of: cluster) > 0
        }
        // 16 MiB of reservations, half as much unsent, and eight steps. Unpaced, it is 80 MB.
        #expect(peak < 36_000_000)
        withExtendedLifetime(streams) {}
        for reader in stalled { await reader.connection.close() }
        #expect(try await client.all(prefix: "big/0").count == 1)
        await client.connection.close()
    }

    @Test("100 simultaneous puts of 1 MB all succeed with a budget of 16 MiB", .needs(.curl))
    func largePuts() async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: Self.smallBudget)
        let client = try await cluster.connect()
        let port: Int = cluster.clientPorts[0]
        // Connect first, so that the puts arrive together.
        var writers: [RawClient] = []
        for _ in 0..<100 { writers.append(try await RawClient.connect(port: port)) }
        try await concurrently(0..<100, width: 100) { [writers] number in
            var request: PutRequest = PutRequest()
            request.key = Array("big/\(number)".utf8)[...]
            request.value = Self.megabyte[...]
            var message: [UInt8] = []
            request.encode(into: &message)
            let writer: RawClient = writers[number]
            try await Self.call(.put, message, by: writer)
            await writer.connection.close()
        }
        #expect(try await client.count(prefix: "big/") == 100)
        try await Self.waitUntilMemoryIsReleased(cluster)
        await client.connection.close()
    }

    @Test("a watcher that fills the budget loses its stream, but not its connection", .needs(.curl))
    func laggingWatcher() async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: Self.smallBudget)
        let (client, watcher): (RawClient, RawClient) = try await (
            cluster.connect(), cluster.connect()
        )
        for number in 0..<20 { try await client.put("big/\(number)", bytes: Self.megabyte) }
        var request: Etcdserverpb_WatchRequest = Etcdserverpb_WatchRequest()
        request.createRequest.key = Data("big/".utf8)
        request.createRequest.rangeEnd = Data("big0".utf8)
        (request.createRequest.prevKv, request.createRequest.fragment) = (true, true)
        let stream: GRPCClientStream = watcher.connection.openStream(
            GRPCRequest(path: RPCMethod.watch.path))
        try await stream.send(try request.serializedBytes())
        _ = try await stream.receive()
        try await Self.call(.deleteRange, Self.list("big/"), by: client)
        try await eventually("the watcher is evicted") {
            try Self.metric("martlet_client_connections_evicted_total", of: cluster) == 1
        }
        let error: GRPCCallError? = await #expect(throws: GRPCCallError.self) {
            while try await stream.receive() != nil {}
        }
        #expect(error?.status.code == .unavailable)
        #expect(try await watcher.count(prefix: "big/") == 0)
        try await Self.waitUntilMemoryIsReleased(cluster)
        for client in [client, watcher] { await client.connection.close() }
    }

    @Test("a disconnect cancels a waiting request, over gRPC and JSON", .needs(.curl))
    func disconnects() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.started(size: 2)
        cluster.kill9(1)
        func abandon(_ method: RPCMethod, count: Double, _ close: () async -> Void) async throws {
            let names: [Substring] = method.path.split(separator: "/")
            let series: String = """
                grpc_server_handled_total{grpc_type="unary",grpc_service="\(names[0])",\
                grpc_method="\(names[1])",grpc_code="Canceled"}
                """
            try await eventually("\(method) waits") {
                try Self.metric("martlet_client_memory_bytes", of: cluster) > 1_000
            }
            await close()
            try await eventually(series) { try Self.metric(series, of: cluster) == count }
            #expect(try Self.metric("martlet_client_memory_bytes", of: cluster) == 0, "\(method)")
        }
        let requests: [(RPCMethod, String, String)] = [
            (.put, "kv/put", #"{"key":"YQ=="}"#), (.authRoleAdd, "auth/role/add", #"{"name":"a"}"#),
            (.authenticate, "auth/authenticate", #"{"name":"a","password":"b"}"#),
        ]
        for (method, path, body) in requests {
            let json: GatewayClient = try await GatewayClient.connect(port: cluster.clientPorts[0])
            try await json.send("/v3/" + path, body)
            try await abandon(method, count: 1) { await json.close() }
            let client: RawClient = try await cluster.connect()
            // Field 1 is the key or the name.
            async let response: [UInt8]? = try? Self.call(method, [0x0a, 1, 0x61], by: client)
            try await abandon(method, count: 2) { await client.connection.close() }
            #expect(await response == nil)
        }
    }

    @Test("generated crowds meet the goals other than latency", .needs(.openssl, .python3), .alone)
    func generatedCrowds() throws { try crowd("--seeds", "10,51,102,116") }

    @Test("ten times the state does not double what a request allocates", .needs(.python3, .cc))
    func growth() throws { try crowd("--growth", "together", "pending") }

    @Test(
        "a fleet keeps its leases and watches while the leader is frozen",
        .needs(.openssl, .python3), .alone)
    func fleet() throws {
        try crowd("--fleet", "frozen", "--system", "martlet", "--scale", "0.16", "--seconds", "2")
    }

    private func crowd(_ arguments: String...) throws {
        let ports: Set<Int> = Set(try Ports.free(100))
        let base: Int = try #require(ports.sorted().first { ports.isSuperset(of: $0..<$0 + 22) })
        let result = try run(
            Repository.url("Benchmarks/crowd.sh").path,
            ["--bin", PythonScript.programs, "--base-port", "\(base)", "--ignore-latency"]
                + arguments,
            limitSeconds: scriptLimitSeconds)
        #expect(result.code == 0, "\(result.errors)\(result.output)")
    }

    @Test("a second snapshot download waits for the first")
    func snapshots() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        // Larger than the flow-control windows and buffers, so the first download stalls until it
        // is read.
        let count: Int = 12
        // Snapshots are compressed.
        let noise: [UInt8] = (0..<Self.megabyte.count / 8).flatMap { _ in
            withUnsafeBytes(of: UInt64.random(in: 0...UInt64.max)) { [UInt8]($0) }
        }
        for number in 0..<count { try await client.put("big/\(number)", bytes: noise) }
        func download(by client: RawClient) async throws -> GRPCClientStream {
            let stream: GRPCClientStream = client.connection.openStream(
                GRPCRequest(path: RPCMethod.snapshot.path, timeoutNanoseconds: hangLimitNanoseconds)
            )
            try await stream.send([])
            stream.finishSending()
            return stream
        }
        let other: RawClient = try await cluster.connect()
        let first: GRPCClientStream = try await download(by: client)
        var sizes: [Int] = [try #require(try await first.receive()).count, 0]
        let second: GRPCClientStream = try await download(by: other)
        // A connection is read in order, so the member has now received the second request.
        _ = try await other.status()
        for (index, stream) in [first, second].enumerated() {
            while let piece = try await stream.receive() { sizes[index] += piece.count }
        }
        #expect(sizes.allSatisfy { $0 > count * Self.megabyte.count }, "\(sizes)")
        for client in [client, other] { await client.connection.close() }
        #expect(cluster.isRunning(0))
    }

    @Test("connections that are reset before they are accepted leave no session", .needs(.curl))
    func earlyResets() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let process: Int32 = try cluster.processIdentifier(0)
        let emptySettings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
        let greeting: [UInt8] = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + emptySettings
        kill(process, SIGSTOP)
        for _ in 0..<100 {
            let channel: any Channel = try await ClientBootstrap(
                group: MultiThreadedEventLoopGroup.singleton
            ).connect(host: "127.0.0.1", port: cluster.clientPorts[0]).get()
            let socket: any SocketOptionProvider = try #require(
                channel as? any SocketOptionProvider)
            try await socket.setSoLinger(linger(l_onoff: 1, l_linger: 0)).get()
            try await channel.writeAndFlush(ByteBuffer(bytes: greeting))
            try await channel.close()
        }
        kill(process, SIGCONT)
        // The metrics connection is accepted after all the reset ones.
        try await eventually("only one connection is left") {
            try Self.metric("martlet_client_connections", of: cluster) == 1
        }
        let details: MemberDetails = try MemberDetails(
            decoding: try await client.call(.status, MemberDetails.requestWithClients)[...])
        #expect(details.clients.map(\.connections) == [1])
        await client.connection.close()
    }

    @Test("peer connections that are silent behind a proxy are replaced", .needs(.python3))
    func silentProxy() async throws {
        let cluster: ProcessCluster = try ProcessCluster(size: 2)
        let ports: [Int] = try Ports.free(2)
        let routes: [String] = zip(ports, cluster.peerPorts).map { "\($0)=\($1)" }
        let proxy: BackgroundCommand = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            ["python3", "-B", PythonScript.path("cluster/silent_proxy.py")] + routes,
            in: cluster.directory,
            environment: PythonScript.environment)
        defer { proxy.send(SIGKILL) }
        try await eventually("the proxy: \(proxy.errors)") { proxy.output.contains("listening") }
        let urls: [String] = ports.map { "http://127.0.0.1:\($0)" }
        for position in 0..<2 {
            var arguments: [String] = cluster.arguments(position)
            let flag: Int = try #require(arguments.firstIndex(of: "--initial-cluster"))
            arguments[flag + 1] = "n0=\(urls[0]),n1=\(urls[1])"
            try cluster.start(
                position, arguments + ["--initial-advertise-peer-urls", urls[position]])
        }
        try await cluster.waitUntilServing()
        proxy.send(SIGUSR1)
        try await eventually("the proxy is silent") { proxy.output.contains("silent") }
        // Each write needs both members.
        let client: RawClient = try await cluster.connect()
        try await eventually("writes resume: \(cluster.log(0))") {
            (try? await client.put("after", "silence")) != nil
        }
        #expect((cluster.log(0) + cluster.log(1)).contains("replacing the connection"))
        await client.connection.close()
    }
}
