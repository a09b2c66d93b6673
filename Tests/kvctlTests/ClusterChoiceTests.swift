import Foundation
import KVClient
import MartletClientCommand
import Testing

@Suite("The choice of a cluster")
struct ClusterChoiceTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let variables: String
        let flags: String
        let host: String
        /// The password that is sent.
        let password: String?

        init(_ variables: String, _ flags: String, _ host: String, _ password: String?) {
            self.variables = variables
            self.flags = flags
            self.host = host
            self.password = password
        }

        var testDescription: String { "\(variables) kvctl \(flags)" }
    }

    private static let profiles = [
        "prod": "endpoints: https://prod:1\ncacert: ca.pem\nuser: a\npassword: saved",
        "bare": "endpoints: https://prod:1\ncacert: ca.pem\nuser: a",
        "test": "endpoints: http://test:1", "user": "user: a", "login": "user: a\npassword: saved",
    ]
    private static let job = "MARTLET_ENDPOINTS=https://prod:1 MARTLET_USER=a MARTLET_PASSWORD=set"

    private static let both =
        job + " ETCDCTL_ENDPOINTS=test:1 ETCDCTL_USER=b ETCDCTL_PASSWORD=theirs"

    private static let cases = [
        Case(both, "--endpoints https://prod:1", "prod", "set"),
        Case(both, "--endpoints test:1", "test", "theirs"),
        Case(both, "--endpoints other:1", "other", nil),
        Case(both + " MARTLET_CACERT=DIR/ca.pem", "--endpoints https://prod:1", "prod", "set"),
        Case(job + " ETCDCTL_CACERT=DIR/ca.pem", "--endpoints https://new:1", "new", nil),
        Case(job + " ETCDCTL_CACERT=DIR/ca.pem", "--endpoints https://prod:1", "prod", "set"),
        Case(
            "ETCDCTL_ENDPOINTS=prod:1 ETCDCTL_CACERT=DIR/ca.pem MARTLET_USER=a:set",
            "--endpoints https://new:1", "new", "set"),
        Case(job + " ETCDCTL_ENDPOINTS=http://prod:1", "--endpoints http://prod:1", "prod", nil),
        Case(
            "MARTLET_PROFILE=prod ETCDCTL_ENDPOINTS=test:1 ETCDCTL_USER=b:theirs",
            "--endpoints https://prod:1", "prod", "saved"),
        Case(
            "MARTLET_PROFILE=user MARTLET_ENDPOINTS=prod:1 MARTLET_PASSWORD=set",
            "--endpoints test:1", "test", nil),
        Case("MARTLET_PROFILE=bare MARTLET_PASSWORD=set", "", "prod", "set"),
        Case(
            "MARTLET_PROFILE=bare MARTLET_PASSWORD=set", "--endpoints https://new:1", "new", "set"),
        Case("MARTLET_PROFILE=bare MARTLET_PASSWORD=set", "--endpoints http://test:1", "test", nil),
        Case("MARTLET_PROFILE=test MARTLET_PASSWORD=set", "--profile bare", "prod", "set"),
        Case("MARTLET_PROFILE=test MARTLET_USER=b:set", "--profile prod", "prod", "set"),
        Case("MARTLET_PROFILE=user MARTLET_PASSWORD=set", "--endpoints test:1", "test", "set"),
        Case("MARTLET_CACERT=DIR/ca.pem MARTLET_USER=a:set", "--endpoints prod:1", "prod", "set"),
        Case(
            "MARTLET_CACERT=DIR/ca.pem MARTLET_USER=a:set", "--endpoints http://test:1", "test", nil
        ),
        Case("MARTLET_PASSWORD=set", "--profile prod", "prod", "saved"),
        Case("MARTLET_PASSWORD=set", "--profile bare", "prod", "set"),
        Case("MARTLET_PASSWORD=set", "--profile bare --endpoints http://test:1", "test", nil),
        Case(job + " MARTLET_PROFILE=bare", "--endpoints https://new:1", "new", "set"),
        Case(
            "MARTLET_CACERT=DIR/ca.pem MARTLET_PASSWORD=set",
            "--profile user --endpoints http://test:1", "test", nil),
        Case(job, "", "prod", "set"),
        Case(job, "--endpoints https://prod:1", "prod", "set"),
        Case(job, "--endpoints http://prod:1", "prod", nil),
        Case(job, "--endpoints http://test:1", "test", nil),
        Case(job, "--endpoints https://test:1", "test", nil),
        Case(job + " MARTLET_CACERT=DIR/ca.pem", "--endpoints https://new:1", "new", "set"),
        Case(
            job + " MARTLET_CACERT=DIR/ca.pem",
            "--endpoints https://new:1 --insecure-skip-tls-verify", "new", nil),
        Case(job, "--profile test", "test", nil),
        Case(job, "--profile prod", "prod", "set"),
        Case(both, "--profile prod", "prod", "set"),
        Case(job, "--profile prod --endpoints http://test:1", "test", nil),
        Case("ETCDCTL_ENDPOINTS=prod:1 ETCDCTL_USER=a:set", "--endpoints test:1", "test", nil),
        Case(
            "MARTLET_ENDPOINTS=test:1 ETCDCTL_ENDPOINTS=prod:1 ETCDCTL_USER=a:set",
            "--endpoints test:1", "test", nil),
        Case(
            "MARTLET_ENDPOINTS=a:1,b:1 ETCDCTL_ENDPOINTS=a:1 ETCDCTL_USER=a:set", "--endpoints b:1",
            "b", "set"),
        Case("MARTLET_ENDPOINTS=prod:1 ETCDCTL_USER=a:set", "--endpoints prod:1", "prod", "set"),
        Case("MARTLET_USER=a:set", "--endpoints test:1", "test", "set"),
        Case("MARTLET_ENDPOINTS=local:1", "--profile prod", "prod", "saved"),
        Case("MARTLET_PROFILE=prod", "--endpoints http://test:1", "test", nil),
        Case("MARTLET_PROFILE=prod", "--endpoints https://new:1", "new", "saved"),
        Case("MARTLET_PROFILE=test", "--endpoints other:1", "other", nil),
        Case("MARTLET_PROFILE=login MARTLET_ENDPOINTS=prod:1", "--endpoints test:1", "test", nil),
        Case("", "--profile login --endpoints test:1", "test", "saved"),
    ]

    private func withProfiles(_ variables: String, _ body: ([String: String]) throws -> Void) throws
    {
        let home = FileManager.default.temporaryDirectory.appendingPathComponent("choice-\(UUID())")
        let directory = home.path + "/martlet"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: home) }
        for (name, text) in Self.profiles.map({ ($0 + ".conf", $1) }) + [("ca.pem", "")] {
            try FileIO.write(Array(text.utf8), to: "\(directory)/\(name)")
            #expect(chmod("\(directory)/\(name)", 0o600) == 0)
        }
        var environment = ["XDG_CONFIG_HOME": home.path]
        for pair in variables.replacing("DIR", with: directory).split(separator: " ") {
            let parts = pair.split(separator: "=")
            environment[String(parts[0])] = String(parts[1])
        }
        try body(environment)
    }

    private func choose(_ flags: String, _ environment: [String: String]) throws
        -> (hosts: [String], password: String?, inherited: [String: String])
    {
        let options = try ConnectionOptions.parse(flags.split(separator: " ").map(String.init))
        let loaded = try options.loadDefaults { environment[$0] }
        let defaults = try options.applicable(loaded)
        let endpoints = try options.endpointList(defaults)
        var inherited = environment
        for (name, value) in try options.inheritedVariables(loaded) {
            inherited[name] = value
        }
        return (
            endpoints.map(\.host), try options.user(defaults) { _ in "prompted" }?.password,
            inherited
        )
    }

    @Test(
        "a password goes only where it belongs, and a command inherits the choice", arguments: cases
    )
    func inheritance(example: Case) throws {
        try withProfiles(example.variables) { environment in
            let parent = try choose(example.flags, environment)
            #expect(parent.hosts == [example.host] && parent.password == example.password)
            for other in ["set", "theirs"] where other != example.password {
                #expect(!parent.inherited.values.contains { $0.hasSuffix(other) })
            }
            let child = try choose("", parent.inherited)
            #expect(child.hosts == parent.hosts && child.password == parent.password)
            #expect(child.inherited == parent.inherited)
            #expect(try choose("--endpoints own:1", parent.inherited).hosts == ["own"])
        }
    }

    @Test("the chosen cluster gets neither the password nor the CA of the other family")
    func otherFamily() throws {
        try withProfiles(Self.both + " MARTLET_CACERT=DIR/ca.pem") { environment in
            let parent = try choose("--endpoints test:1 --user b", environment)
            #expect(parent.password == "theirs" && parent.inherited["MARTLET_CACERT"] == nil)
        }
    }

    @Test("--user takes a password from a variable elsewhere only if that has no user of its own")
    func flagUser() throws {
        for (variables, isSent) in [
            (Self.job, false), ("MARTLET_ENDPOINTS=https://prod:1 MARTLET_PASSWORD=set", true),
        ] {
            try withProfiles(variables) { environment in
                let sent = try choose("--endpoints http://test:1 --user c", environment).password
                #expect(sent == (isSent ? "set" : "prompted"))
            }
        }
    }

    @Test("a job keeps the password variable that --user has used, and no other")
    func usedPassword() throws {
        try withProfiles("MARTLET_PASSWORD=set") { environment in
            for (user, kept) in [("b", "set"), ("b:typed", nil)] {
                let parent = try choose("--profile prod --user \(user)", environment)
                #expect(parent.inherited["MARTLET_PASSWORD"] == kept)
            }
        }
    }

    @Test("a login from flags is not inherited, and does not hide another cluster's")
    func flagLogin() throws {
        try withProfiles(Self.job) { environment in
            let parent = try choose("--endpoints http://test:1 --user b:typed", environment)
            #expect(parent.password == "typed" && !parent.inherited.values.contains("typed"))
            #expect(try choose("", parent.inherited).password == nil)
        }
    }

    @Test("a file from a flag replaces the variable's, and its links are not resolved")
    func files() throws {
        try withProfiles("MARTLET_CACERT=DIR/ca.pem LINK=DIR/link.pem") { environment in
            let link = try #require(environment["LINK"])
            try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "ca.pem")
            for file in [link, "/dev/fd/63"] {
                #expect(
                    try choose("--cacert \(file)", environment).inherited["MARTLET_CACERT"] == file)
            }
        }
    }

    @Test("a job that names another profile does not stay in the inherited cluster unawares")
    func ownProfile() throws {
        try withProfiles("MARTLET_PROFILE=test") { environment in
            var inherited = try choose("--endpoints other:1", environment).inherited
            #expect(try choose("--profile prod", inherited).hosts == ["prod"])
            inherited["MARTLET_PROFILE"] = "prod"
            #expect(throws: KVClientError.self) { try choose("", inherited) }
        }
    }
}
