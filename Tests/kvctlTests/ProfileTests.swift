import Foundation
import KVClient
import MartletClientCommand
import Testing

@testable import kvctl

@Suite("Profiles") struct ProfileTests {
    private func profile(_ text: String) throws(CommandFailure) -> Profile {
        try Profile(path: "/home/a/p.conf", bytes: Array(text.utf8)) {
            $0 == "HOME" ? "/home/a" : nil
        }
    }

    private func settings(
        _ text: String, _ variables: [String: String] = [:]
    ) throws -> EnvironmentDefaults {
        EnvironmentDefaults(environment: { variables[$0] }, profile: try profile(text))
    }

    @Test("a profile accepts YAML-style, shell-style and flag-style lines")
    func lines() throws {
        let profile = try profile(
            """
            # the office
            endpoints: https://10.0.0.1:2379,https://10.0.0.2:2379

            cacert = ca.pem
            export ETCDCTL_CERT="~/me.pem"
              --key: /keys/me.key\r
            INSECURE_SKIP_TLS_VERIFY=
            user: alice:se:cret
            """)
        #expect(profile["endpoints"]?.text == "https://10.0.0.1:2379,https://10.0.0.2:2379")
        #expect(profile["cacert"]?.text == "/home/a/ca.pem")
        #expect(profile["cert"]?.text == "/home/a/me.pem")
        #expect(profile["key"]?.text == "/keys/me.key")
        #expect(profile["insecure-skip-tls-verify"] == nil)
        #expect(profile["user"]?.text == "alice:se:cret")
        #expect(profile["user"]?.source == "/home/a/p.conf:8: user")
    }

    @Test("an invalid profile line is reported with its number")
    func mistakes() {
        for (text, part) in [
            ("endpoint: a:1", "p.conf:1: unknown setting endpoint; did you mean endpoints?"),
            ("\nhello", "p.conf:2: \"hello\" is not of the form NAME: VALUE"),
            ("user: a\nuser: b", "p.conf:2: user is set twice"),
            ("colour: red", "valid settings are endpoints, cacert"),
        ] {
            let failure = #expect(throws: CommandFailure.self) { try profile(text) }
            #expect(failure?.text.contains(part) == true, "\(failure?.text ?? "")")
        }
    }

    @Test("flags override variables, and variables override the profile")
    func order() throws {
        let text = "endpoints: p:1\nuser: bob\npassword: bobs"
        let none = try ConnectionOptions.parse([])
        #expect(try none.endpointList(settings(text)).map(\.host) == ["p"])
        let variables = ["ETCDCTL_ENDPOINTS": "v:1", "ETCDCTL_USER": "carol:hers"]
        #expect(try none.endpointList(settings(text, variables)).map(\.host) == ["v"])
        let typed = try ConnectionOptions.parse(["--endpoints", "f:1"])
        #expect(try typed.endpointList(settings(text, variables)).map(\.host) == ["f"])
        #expect(
            try none.login.identity(settings(text)) == KVClientUser(name: "bob", password: "bobs"))
    }

    @Test(
        "a saved password goes only to the profile's endpoints, or over TLS that its CA verifies",
        arguments: [
            ("endpoints: http://a:1,http://b:1", "--endpoints b:1", true),
            ("endpoints: http://localhost:1", "--endpoints 127.0.0.1:1", true),
            ("endpoints: http://a:1", "--endpoints a:1,c:1", false),
            ("endpoints: https://a:1", "--endpoints http://a:1", false),
            ("endpoints: https://a:1", "--endpoints https://c:1", false),
            ("endpoints: a:1\ncacert: ca", "--endpoints http://a:1", false),
            ("endpoints: a:1\ncacert: ca", "--endpoints c:1", true),
            ("endpoints: a:1\ncacert: ca", "--endpoints c:1 --cacert other", false),
            ("endpoints: a:1\ncacert: ca", "--endpoints c:1 --insecure-skip-tls-verify", false),
            ("cacert: ca", "--endpoints http://c:1", false), ("", "", true),
            ("", "--endpoints c:1", false), ("", "--endpoints c:1 --profile p", true),
        ])
    func savedPassword(text: String, flags: String, isSent: Bool) throws {
        let options = try ConnectionOptions.parse(flags.split(separator: " ").map(String.init))
        for login in ["user: bob\npassword: bobs", "user: bob:bobs"] {
            let user = try options.user(options.applicable(settings(text + "\n" + login)))
            #expect(user == (isSent ? KVClientUser(name: "bob", password: "bobs") : nil))
        }
    }

    @Test("a profile's password is never sent for another user")
    func foreignPassword() throws {
        let text = "user: bob\npassword: bobs"
        let variables = ["ETCDCTL_USER": "carol:hers"]
        let carol = try ConnectionOptions.parse([]).login.identity(settings(text, variables))
        #expect(carol == KVClientUser(name: "carol", password: "hers"))
        let alice = try LoginOptions.parse(["--user", "alice"]).identity(settings(text)) {
            _ throws(CommandFailure) in "typed"
        }
        #expect(alice == KVClientUser(name: "alice", password: "typed"))
    }

    @Test("a profile is found by name, and one with a password must be private")
    func files() throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("profiles-\(UUID().uuidString)")
        let martlet = directory.path + "/martlet"
        try FileManager.default.createDirectory(
            atPath: martlet, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        let variables = ["XDG_CONFIG_HOME": directory.path]
        func load(_ name: String?) throws(KVClientError) -> Profile? {
            try Profile.load(name) { variables[$0] }
        }
        #expect(try load(nil) == nil)
        try FileIO.write(Array("endpoints: a:1".utf8), to: martlet + "/work.conf")
        #expect(try load("work")?["endpoints"]?.text == "a:1")
        #expect(try load(martlet + "/work.conf") != nil)
        let missing = #expect(throws: KVClientError.self) { try load("home") }
        #expect(missing?.description.contains("available profiles: work") == true)
        // Unlike a missing permission, a loop also stops root.
        #expect(symlink("loop.conf", martlet + "/loop.conf") == 0)
        let unreachable = #expect(throws: KVClientError.self) { try load("loop") }
        #expect(unreachable?.description.contains("can reach that path") == true)

        let usual = martlet + "/default.conf"
        try FileIO.write(Array("user: a:b".utf8), to: usual)
        #expect(chmod(usual, 0o640) == 0)
        let open = #expect(throws: KVClientError.self) { try load(nil) }
        #expect(open?.description.contains("chmod 600 \(usual)") == true)
        #expect(chmod(usual, 0o600) == 0)
        #expect(try load(nil)?["user"]?.text == "a:b")
    }

    @Test("a group may read a password only if root has mounted it")
    func mountedSecret() {
        #expect(Profile.isPrivate(owner: 0, mode: S_IFREG | 0o440))
        #expect(!Profile.isPrivate(owner: 1000, mode: S_IFREG | 0o440))
        for mode: mode_t in [0o444, 0o460, 0o644] {
            #expect(!Profile.isPrivate(owner: 0, mode: S_IFREG | mode))
        }
    }
}
