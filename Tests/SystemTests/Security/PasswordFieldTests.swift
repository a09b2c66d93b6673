import Foundation
import MartletProcessSupport
import Testing

@Suite("Password fields of Auth requests")
struct PasswordFieldTests {
    /// The bcrypt hash of "second".
    private static let hash = base64("$2a$04$abcdefghijklmnopqrstuu0m4FNu/b0Ul0dVXpD5yXn5kdSneXCgS")

    @Test("decide which password logs in, and empty passwords are reported to root")
    func combinations() async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: ["--bcrypt-cost=4"])
        let client = try await GatewayClient.connect(port: cluster.clientPorts[0])
        func call(_ path: String, _ fields: [String: String] = [:]) async throws -> Int {
            let body = String(decoding: try JSONEncoder().encode(fields), as: UTF8.self)
            return try await client.call("/v3/auth/" + path, body).status
        }
        let cases: [(fields: [String: String], status: Int, added: String?, changed: String?)] = [
            ([:], 200, "", nil),
            (["password": "new"], 200, "new", "new"),
            (["hashedPassword": Self.hash], 200, "second", "second"),
            (["password": "new", "hashedPassword": Self.hash], 200, "new", "new"),
            (["hashedPassword": base64("no hash")], 200, nil, nil),
            (["hashedPassword": "$2a$04$"], 400, nil, "first"),
        ]
        var expected: [(name: String, password: String?)] = []
        for (index, item) in cases.enumerated() {
            let (added, changed) = ("added\(index)", "changed\(index)")
            var fields = item.fields
            fields["name"] = added
            #expect(try await call("user/add", fields) == item.status)
            #expect(try await call("user/add", ["name": changed, "password": "first"]) == 200)
            fields["name"] = changed
            #expect(try await call("user/changepw", fields) == item.status)
            expected += [(added, item.added), (changed, item.changed)]
        }
        #expect(try await call("user/add", ["name": "root", "password": "pw"]) == 200)
        #expect(try await call("user/grant", ["user": "root", "role": "root"]) == 200)
        #expect(try await call("enable") == 200)
        for (name, right) in expected {
            for password in ["", "first", "second", "new"] {
                let status = try await call("authenticate", ["name": name, "password": password])
                #expect((status == 200) == (password == right), "\(name) with \"\(password)\"")
            }
        }
        let anonymous = try await client.call("/v3/auth/authenticate", "{}").body
        #expect("\(anonymous)".contains("authentication failed"))
        await client.close()

        func doctor(as user: String) throws -> String {
            try run(
                ProcessCluster.program("kvctl").path,
                ["doctor", "--endpoints", cluster.endpoints, "--user", user]
            ).output
        }
        try await eventually("doctor names the user") {
            try doctor(as: "root:pw").contains("  added0 can log in with an empty password")
        }
        #expect(cluster.log(0).contains("users=added0"), "\(cluster.log(0))")
        #expect(try !doctor(as: "added1:new").contains("added0"))
    }
}
