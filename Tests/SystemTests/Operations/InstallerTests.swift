import Foundation
import MartletProcessSupport
import MartletSocketTransport
import NIOCore
import NIOPosix
import Testing

@testable import KVServer

@Suite("Containers and installers", .serialized)
struct InstallerTests {
    @Test(
        "a member without flags serves on a host with one address family",
        .needs(.ip), .needs(.networkNamespace),
        arguments: [
            "ip addr add 192.0.2.2/32 dev lo",
            "ip addr add 192.0.2.2/32 dev lo; ip -6 addr flush dev lo",
            // A kernel without IPv6 cannot be made IPv6-only.
            "ip addr add 2001:db8::2/128 dev lo && ip -4 addr flush dev lo && host='[::1]'",
        ])
    func families(setup: String) throws {
        let cluster = try ProcessCluster(size: 1)
        let script = """
            host=localhost; ip link set lo up; \(setup)
            set -e; cd "$2"
            "$0" check
            if "$0" check --listen-client-urls http://192.0.2.9:2379; then exit 3; fi
            "$0" \(ProcessCluster.withoutWaiting) & trap 'kill $!; wait' EXIT
            "$1" --endpoints "$host:2379" endpoint health --wait 15s
            """
        let programs = ["kvserver", "kvctl"].map { ProcessCluster.program($0).path }
        let result = try run(
            "unshare", ["-rn", "bash", "-c", script] + programs + [cluster.directory.path])
        #expect(result.code == 0, "\(result)")
    }

    @Test(
        "a waiting member is alive, is not ready, and ignores SIGHUP", .needs(.curl),
        arguments: ["new", "existing"])
    func probes(state: String) async throws {
        let cluster = try ProcessCluster(size: 2)
        let metrics = try Ports.free(1)[0]
        try cluster.start(
            0,
            cluster.arguments(0) + [
                "--initial-cluster-state=\(state)",
                "--listen-metrics-urls=http://127.0.0.1:\(metrics)",
            ])
        try await cluster.waitForReadiness(0, saying: ":\(cluster.peerPorts[1])")
        kill(try cluster.processIdentifier(0), SIGHUP)
        for port in [metrics, cluster.clientPorts[0]] {
            let paths = [
                "/livez", "/health?serializable=true", "/readyz", "/health", "/v3/kv/range",
            ]
            #expect(
                try paths.map { try ProcessCluster.probe(port, $0).status } == [
                    200, 200, 503, 503, 503,
                ])
        }
        if state == "new" {
            try cluster.start(1)
            try await cluster.waitUntilServing()
            kill(try cluster.processIdentifier(0), SIGHUP)
            #expect(try ProcessCluster.probe(metrics, "/readyz").status == 200)
        }
        #expect(cluster.terminate(0) == 0)
    }

    @Test("a waiting member serves probes over HTTPS", .needs(.curl, .openssl))
    func secureProbes() async throws {
        let ca = try TestCA()
        let pair = try ca.issue("server")
        let cluster = try ProcessCluster(size: 2)
        let url = "https://127.0.0.1:\(cluster.clientPorts[0])"
        try cluster.start(
            0,
            cluster.arguments(0) + [
                "--listen-client-urls", url, "--cert-file", pair.certificate, "--key-file",
                pair.key,
            ])
        func status(_ path: String) throws -> String {
            try run(
                "curl",
                [
                    "-sm10", "-o/dev/null", "-w%{http_code}", "--cacert", ca.certificate,
                    url + path,
                ]
            ).output
        }
        try await eventually(cluster.log(0)) { try status("/livez") == "200" }
        #expect(try status("/readyz") == "503")
        try cluster.start(1)
        try await eventually(cluster.log(0)) { try status("/readyz") == "200" }
    }

    @Test(
        "HTTP can have separate URLs, and peer URLs are compared after name resolution",
        .needs(.curl))
    func settings() async throws {
        let cluster = try ProcessCluster(size: 2)
        let http = try Ports.free(1)[0]
        try cluster.start(
            0,
            cluster.arguments(0) + [
                "--initial-cluster=n0=http://localhost:\(cluster.peerPorts[0])",
                "--listen-client-http-urls=http://127.0.0.1:\(http)", ProcessCluster.withoutWaiting,
            ])
        try await cluster.waitForReadiness(0)
        #expect(try ProcessCluster.probe(http, "/ui/").status == 200)
        // The member listens on its second URL only, and identifies itself by the resolved address.
        let urls = ["127.0.0.2", "localhost"].map { "http://\($0):\(cluster.peerPorts[1])" }
        let added = try cluster.control(
            "member", "add", "n1", "--peer-urls", urls.joined(separator: ","), on: 0)
        try #require(added.code == 0, "\(added)")
        try cluster.start(1, cluster.arguments(1) + ["--initial-cluster-state=existing"])
        try await cluster.waitUntilServing()
    }

    @Test(
        "kvserver check finds mistakes in addresses",
        arguments: [
            (
                "--listen-client-urls=http://0.0.0.0:PORT --advertise-client-urls=http://[::1]:PORT"
                    + " --listen-peer-urls=http://localhost:PEER",
                0, "IPv4 only"
            ),
            ("--listen-client-urls=http://0.0.0.0:PORT,http://127.0.0.1:PORT", 1, "overlaps"),
            ("--initial-cluster=default=http://127.0.0.2:2380", 1, "use the same URLs in both"),
        ])
    func check(flags: String, code: Int, text: String) throws {
        let cluster = try ProcessCluster(size: 1)
        let arguments: [String] = flags.replacing("PORT", with: "\(cluster.clientPorts[0])")
            .replacing("PEER", with: "\(cluster.peerPorts[0])").components(separatedBy: " ")
        let result = try run(
            ProcessCluster.program("kvserver").path,
            ["check", "--data-dir", cluster.dataDirectory(0)] + arguments)
        #expect(result.code == code && result.output.contains(text), "\(result)")
    }

    @Test("a join request tolerates a round-trip time below the election timeout", .alone)
    func slowInquiry() async throws {
        let response = PeerJoin.Response.bootstrapping(clusterID: 1, memberID: 2)
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.scheduleTask(in: .milliseconds(2_200)) {
                    channel.writeAndFlush(PeerFraming.frame(response.encoded()), promise: nil)
                }
                return channel.eventLoop.makeSucceededVoidFuture()
            }.bind(host: "127.0.0.1", port: 0).get()
        let loop = SocketLoop()
        let reply = try await JoinInquiry.send(
            Endpoint(host: "127.0.0.1", port: try #require(server.localAddress?.port)), for: [],
            by: PeerDialer(loop, timeouts: PeerTimeouts(election: .seconds(3)))
        ).get()
        #expect(reply == .response(response))
        try await server.close()
        try await loop.shutdownGracefully()
    }
}
