import Foundation
import KVClient
import KVDiscovery
import MartletManualSupport
import MartletProcessSupport
import MartletTestSupport
import Testing

@testable import MartletClientGuide

@Suite("The client guide's examples", .serialized, .failsOnHang)
struct GuideTests {
    /// The code between `// [name]` and `// [end]`, without its indentation.
    private static func examples(_ source: String) -> [String] {
        var examples: [[Substring]] = []
        var isInside = false
        for line in source.split(separator: "\n", omittingEmptySubsequences: false) {
            let mark = line.drop { $0 == " " }
            if mark == "// [end]" {
                isInside = false
            } else if mark.hasPrefix("// [") {
                isInside = true
                examples.append([])
            } else if isInside {
                examples[examples.count - 1].append(line.dropFirst(8))
            }
        }
        return examples.map { $0.joined(separator: "\n") + "\n" }
    }

    @Test("the guide quotes all compiled examples and no others")
    func agreement() throws {
        let sources = [
            "Examples/greeter/Greeter.swift", "Tests/ClientGuide/GuideExamples.swift",
            "Tests/Client/GreeterTests/GreeterTests.swift",
        ]
        let compiled = try sources.flatMap {
            Self.examples(try String(contentsOf: Repository.url($0), encoding: .utf8))
        }
        let quoted = try MarkdownPage("docs/guides/client.md").blocks
            .filter { $0.language == "swift" && $0.marker == nil }
            .map { block in
                GuideExamples.substitutions.reduce(block.code) {
                    $0.replacing($1.key, with: $1.value)
                }
            }
        #expect(!compiled.isEmpty)
        #expect(quoted == compiled)
    }

    @Test("reads, writes, watches and history")
    func keys() async throws {
        try await twice { guide, client, _ in
            try await guide.readAndWrite(client)
            let pair = try #require(try await client.get("config/colour"))
            try await guide.pages(client)
            try await guide.change(client, pair)
            try await guide.change(client, pair)
            #expect(
                guide.transcript.lines == [
                    "blue since revision \(pair.modRevision)", "config/colour",
                    #"modified concurrently: ["green"]"#,
                ])
            try await guide.history(client)
            #expect(guide.transcript.lines.last == "\(pair.modRevision + 1) green")

            let following = Task { try await guide.follow(client, guide.transcript) }
            defer { following.cancel() }
            try await guide.waitFor("state of 1")
            let key = Array("config/size".utf8)
            try await guide.errors(client, key, Array("7".utf8))
            try await guide.waitFor("set config/size 7")
            _ = try await client.delete(.key(key))
            try await guide.waitFor("remove config/size")
        }
    }

    @Test("the application follows its configuration")
    func configuration() async throws {
        try await twice { guide, client, cluster in
            let file = cluster.directory.appendingPathComponent("cache").path
            try await client.put("/shop/http/port", "8080")
            let shop = GuideExamples.Shop.$examples.withValue(guide) {
                Task { try await guide.configure(client, cacheFile: file) }
            }
            defer { shop.cancel() }
            try await guide.waitFor("listening on 8080")
            try await client.put("/shop/http/port", "8081")
            try await guide.waitFor("listening on 8081")
            try await eventually("the cache file") { FileManager.default.fileExists(atPath: file) }
        }
    }

    @Test("discovery finds the instance that the registration example registers")
    func discovery() async throws {
        try await twice { guide, client, _ in
            let discovering = Task {
                try await guide.discover(client) { guide.print($0.count, "instances") }
            }
            defer { discovering.cancel() }
            let registration = try guide.register(client)
            let registering = Task { try await registration.run() }
            try await guide.waitFor("1 instances")
            try await guide.balance(client) { "GET \($0)" }
            registering.cancel()
            try await registering.value
            #expect(guide.transcript.lines.contains("GET http://10.0.0.1:80/"))
            #expect(try await client.get("/services/web/web-1") == nil)
        }
    }

    @Test("closures run on their actor, and keys and values can have any type")
    func actors() async throws {
        try await twice { _, client, _ in
            try await client.put("/services/web/1", "127.0.0.1:80")
            let web = ServiceBalancer("web", client)
            async let _: Void = web.run()
            #expect(try await Tally().useClosures(client, web) == 6)
            #expect(try await Tally().usePart(client, web) == 10)
            #expect(try await useOwnProtocols(client, web) == 3)
            let pair = try #require(try await client.get("/services/web/1"))
            try await Tally().move(pair, client)
            #expect(try await client.get("moved")?.value == pair.value)
            #expect(try await client.get(pair.key) == nil)
        }
    }

    @Test("the lock can be acquired again")
    func lock() async throws {
        try await twice { guide, client, _ in
            let report = UUID().uuidString
            try await guide.lock(client) { Data(report.utf8) }
            #expect(try await client.get("report/latest")?.valueText == report)
        }
    }

    @Test("an observer sees the leader")
    func leader() async throws {
        try await twice { guide, client, _ in
            let observing = Task { try await guide.observe(client) }
            defer { observing.cancel() }
            try await guide.waitFor("no leader")
            try await client.withLeadership(of: "elections/scheduler", value: "a") { _ in
                try await guide.waitFor("a")
            }
        }
    }

    @Test("status and membership")
    func administration() async throws {
        try await twice { guide, client, _ in
            let url = "http://127.0.0.1:\(try Ports.free(1)[0])"
            try await guide.administer(client, peerURL: url)
            let members = try await client.memberList().members
            let added = try #require(members.first { $0.name.isEmpty })
            #expect(
                guide.transcript.lines == [
                    "\(client.endpoints[0]) leader", "added member \(added.id)",
                ])
            _ = try await client.memberRemove(id: added.id)
        }
    }

    @Test("mTLS and password authentication", .needs(.openssl))
    func security() async throws {
        let ca = try TestCA()
        let pair = try ca.issue("me")
        let flags = [
            "--cert-file", pair.certificate, "--key-file", pair.key, "--trusted-ca-file",
            ca.certificate, "--bcrypt-cost=4",
        ]
        try await twice(flags) { guide, anonymous, cluster in
            let secure = try guide.connectSecurely(
                "https://\(cluster.endpoints)", ca: ca.certificate, certificate: pair.certificate,
                key: pair.key)
            try await secure.put("key", "value")
            await secure.shutdown()

            try cluster.control("user", "add", "root", "--no-password")
            try cluster.control("user", "add", "app", "--new-user-password", "secret")
            try cluster.control("role", "add", "root")
            try cluster.control("user", "grant-role", "app", "root")
            try cluster.control("auth", "enable")
            await #expect(throws: KVClientError.self) { try await anonymous.get("key") }
            let user = try guide.logIn(cluster.endpoints, password: "secret")
            #expect(try await user.get("key")?.valueText == "value")
            await user.shutdown()
            try cluster.control("auth", "disable", "--user", "app:secret")
        }
    }

    /// Runs `body` twice against one server, so the second run sees what the first left behind.
    private func twice(
        _ flags: [String] = [],
        _ body: (GuideExamples, KVClient, ProcessCluster) async throws -> Void
    ) async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: flags)
        for _ in 1...2 {
            let guide = GuideExamples()
            let client = try guide.connect(cluster.endpoints)
            try await body(guide, client, cluster)
            await client.shutdown()
        }
    }
}

extension GuideExamples {
    fileprivate func waitFor(_ line: String) async throws {
        try await eventually("\(line) in \(transcript.lines)") { transcript.lines.contains(line) }
    }
}
