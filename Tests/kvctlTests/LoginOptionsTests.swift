import KVClient
import MartletClientCommand
import Testing

@testable import kvctl

@Suite("Credential flags") struct LoginOptionsTests {
    private func user(
        _ arguments: [String], _ variables: [String: String] = [:]
    ) throws -> KVClientUser? {
        try LoginOptions.parse(arguments).identity(
            EnvironmentDefaults { variables[$0] },
            ask: { _ throws(CommandFailure) in throw .usage("there is no terminal") })
    }

    @Test("flags override variables, and with a separate password a colon belongs to the name")
    func sources() throws {
        #expect(try user([]) == nil)
        #expect(try user(["--user", "a:b:c"]) == KVClientUser(name: "a", password: "b:c"))
        #expect(
            try user(["--user", "a:b", "--password", "c"])
                == KVClientUser(name: "a:b", password: "c"))
        let variables = ["ETCDCTL_USER": "a", "ETCDCTL_PASSWORD": "b"]
        #expect(try user([], variables) == KVClientUser(name: "a", password: "b"))
        #expect(try user(["--user", "x"], variables) == KVClientUser(name: "x", password: "b"))
        #expect(try user(["--user", "x:y"], variables) == KVClientUser(name: "x", password: "y"))
        #expect(
            try user([], ["MARTLET_USER": "m:n", "ETCDCTL_USER": "a:b"])
                == KVClientUser(name: "m", password: "n"))
    }

    @Test("a missing user or password is reported with a remedy, and passwords are never printed")
    func missing() throws {
        let silent = #expect(throws: KVClientError.self) { try user(["--user", "a"]) }
        #expect(silent?.description.contains("ETCDCTL_PASSWORD") == true)
        let nameless = #expect(throws: KVClientError.self) { try user(["--password", "b"]) }
        #expect(nameless?.description.contains("--user") == true)
        let known = try #require(try user(["--user", "a:secret"]))
        var dump = "\(known) \(String(reflecting: known))"
        Swift.dump(KVClientConfiguration(endpoints: [], user: known), to: &dump)
        #expect(!dump.contains("secret"))
        #expect(try LoginOptions.parse(["--user", "a:secret"]).nameFlag == " --user a")
    }
}
