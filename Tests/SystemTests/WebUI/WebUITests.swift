import CMartletWebUI
import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// The web UI, tested in Debian's Chromium.
@Suite("Web UI", .serialized)
struct WebUITests {
    @Test("the program embeds every file of the web UI") func files() throws {
        let folder = Repository.url("Sources/WebUI/Files")
        let names = try FileManager.default.contentsOfDirectory(atPath: folder.path)
        var count = 0
        let first = martlet_web_assets(&count)
        let assets = UnsafeBufferPointer(start: first, count: count)
        #expect(assets.map { String(cString: $0.name) }.sorted() == names.sorted())
        for asset in assets {
            let name = String(cString: asset.name)
            let content = try Data(contentsOf: folder.appendingPathComponent(name))
            #expect(Data(bytes: asset.bytes, count: asset.count) == content, "\(name)")
        }
    }

    @Test(
        "destructive actions state their effects, and the editor marks errors",
        .needs(.browser, .pythonClients))
    func guidance() async throws {
        let cluster: ProcessCluster = try await webCluster(size: 1)
        try expectOK(
            [
                "reverts_the_narrowest_scope", "shows_what_a_lease_reverts",
                "marks_the_line_of_an_error",
            ], cluster)
    }

    @Test("operators see services, drain them and set weights", .needs(.browser, .pythonClients))
    func services() async throws {
        let cluster: ProcessCluster = try await webCluster(size: 1)
        try expectOK(["operates_services"], cluster)
    }

    @Test(
        "without a leader, the web UI shows that it is read-only", .needs(.browser, .pythonClients))
    func readOnly() async throws {
        let cluster = try await webCluster()
        for member in 1...2 { #expect(cluster.terminate(member) == 0) }
        try expectOK(["says_that_it_is_read_only"], cluster)
    }
}

// The two longest tests have their own suites, because a suite runs in one process.

@Suite("Browsing and editing in the web UI")
struct WebUIBrowsingTests {
    @Test(
        "users can read, search, edit and watch keys, and no concurrent change is lost",
        .needs(.browser, .pythonClients))
    func browser() async throws {
        let cluster = try await webCluster()
        try expectOK([], cluster)
    }
}

@Suite("A key's page in the web UI")
struct WebUIKeyPageTests {
    @Test(
        "a key's page manages the key, merges concurrent edits and offers only permitted actions",
        .needs(.browser, .pythonClients))
    func keyPage() async throws {
        let cluster: ProcessCluster = try await webCluster(size: 1)
        try expectOK([], cluster, script: "webui/key_page.py")
    }
}

@Suite("Writes of the web UI", .serialized, .needs(.browser, .pythonClients))
struct WebUIWritingTests {
    @Test("an action writes all of its keys or none, once, and byte for byte")
    func writing() async throws {
        try expectOK(
            [], try await webCluster(size: 1, ["--max-txn-ops=128"]), script: "webui/writing.py")
    }

    @Test("the web UI and kvctl agree on one file of cases")
    func agreement() async throws {
        try expectOK([], try await webCluster(size: 1), script: "webui/agreement.py")
    }

    @Test("the web UI keeps kvctl's rules for writes")
    func rules() async throws {
        let cluster = try await webCluster(size: 1, ["--max-txn-ops=64"])
        try expectOK([], cluster, script: "webui/write_rules.py")
    }
}

@Suite("Updates and pending changes in the web UI", .serialized, .needs(.browser, .pythonClients))
struct WebUIUpdateTests {
    @Test("every view is current or says that it is not, and keeps the focus")
    func updates() async throws {
        try expectOK([], try await webCluster(size: 1), script: "webui/updates.py")
    }

    @Test("keys are compared, copied and collected, and saved as one change")
    func environments() async throws {
        try expectOK([], try await webCluster(size: 1), script: "webui/environments.py")
    }
}

@Suite("The web UI behind a proxy", .needs(.browser, .nginx, .pythonClients))
struct WebUIProxyTests {
    @Test("the guide's nginx example works, and refusals are named")
    func nginx() async throws {
        try expectOK([], try await webCluster(size: 1), script: "webui/proxy.py")
    }
}

/// A cluster with the zone and priority that the scripts expect. Cheap password hashes save time.
/// Tokens outlast a script, which logs its users in at the start and may need one only at the end.
private func webCluster(size: Int = 3, _ flags: [String] = []) async throws -> ProcessCluster {
    let cluster = try await ProcessCluster.started(
        size: size,
        extraArguments: [
            "--zone=east-1", "--leader-priority=0", "--bcrypt-cost=4", "--auth-token-ttl=86400",
        ] + flags)
    try await eventually("cluster version 6, which a purge needs") {
        try cluster.control("history", "purge", "nothing", "--allow-empty").code == 0
    }
    return cluster
}

private func expectOK(
    _ behaviours: [String], _ cluster: ProcessCluster, script: String = "page.py"
) throws {
    var environment: [String: String] = PythonScript.environment
    environment["KVCTL"] = ProcessCluster.program("kvctl").path
    environment["NGINX"] = ForeignTool.nginxPath
    let result = try run(
        PythonScript.interpreter,
        [PythonScript.path(script), "\(cluster.clientPorts[0])"] + behaviours,
        environment: environment, limitSeconds: scriptLimitSeconds)
    #expect(result.output == "ok\n", "\(result.errors)")
    withExtendedLifetime(cluster) {}
}
