import Foundation
import MartletProcessSupport
import Testing

/// kvctl's output equals that of etcdctl 3.4 byte for byte, so scripts can use either.
@Suite("kvctl compared with etcdctl", .needs(.etcdctl), .serialized)
struct SideBySideTests {
    private enum Program: CaseIterable {
        case etcdctl
        case kvctl
    }

    private let cluster: ProcessCluster

    init() async throws {
        cluster = try await ProcessCluster.started(size: 1)
    }

    @discardableResult
    private func call(
        _ program: Program, _ arguments: [String], input: String? = nil
    ) throws -> String {
        let name =
            switch program {
            case .etcdctl: "etcdctl"
            case .kvctl: ProcessCluster.program("kvctl").path
            }
        let result = try run(
            name, ["--endpoints", cluster.endpoints] + arguments,
            environment: ["ETCDCTL_API": "3"], input: input)
        #expect(result.code == 0, "\(program) \(arguments): \(result.errors)")
        return result.output
    }

    private func expectSame(_ arguments: String..., input: String? = nil) throws {
        let theirs = try call(.etcdctl, arguments, input: input)
        let ours = try call(.kvctl, arguments, input: input)
        #expect(ours == theirs, "\(arguments)")
    }

    @Test("reads print the same output")
    func reads() throws {
        for (key, value) in [("a", "1"), ("app/x", "two\nlines"), ("app/y", ""), ("b", "3")] {
            try call(.kvctl, ["put", key, value])
        }
        try call(.kvctl, ["put", "a", "4"])
        try expectSame("get", "a")
        #expect(
            try call(.kvctl, ["get", "a", "c", "--range"]) == call(.etcdctl, ["get", "a", "c"]))
        try expectSame("get", "app/", "--prefix")
        try expectSame("get", "", "--from-key")
        try expectSame("get", "a", "--keys-only")
        try expectSame("get", "", "--prefix", "--keys-only")
        try expectSame("get", "", "--prefix", "--print-value-only")
        try expectSame("get", "", "--prefix", "--limit", "2")
        try expectSame("get", "", "--prefix", "--sort-by", "MODIFY", "--order", "DESCEND")
        try expectSame("get", "a", "--rev", "2")
        try expectSame("get", "a", "--consistency", "s")
        try expectSame("get", "a", "--hex")
        try expectSame("get", "a", "-w", "simple")
        try expectSame("get", "", "--prefix", "-w", "json")
        try expectSame("get", "", "--prefix", "--keys-only", "-w", "json")
        try expectSame("get", "none", "--prefix")
        try expectSame("member", "list")
        try expectSame("member", "list", "-w", "json")
    }

    @Test("-w fields prints the same output")
    func fields() throws {
        try call(.kvctl, ["put", "a", "\"é\\\t\u{1}\u{a0}\u{200b}😀", "--ttl", "1h"])
        for line in [
            "get a --from-key", "get a --keys-only", "del none", "lease list", "member list",
        ] {
            let arguments = line.components(separatedBy: " ") + ["-w", "fields"]
            #expect(try call(.kvctl, arguments) == call(.etcdctl, arguments))
        }
        try expectSame("txn", "-w", "fields", input: "\nget a\n\n\n")
    }

    @Test(
        "endpoint hashkv prints the same output, with the revision that later releases of etcdctl add"
    )
    func hashes() throws {
        for value in ["1", "2"] { try call(.kvctl, ["put", "a", value]) }
        let command: [String] = ["endpoint", "hashkv", "--cluster"]
        for (flags, addition) in [
            ([], ", 3\n"), (["--rev", "2"], ", 2\n"),
            (["-w", "fields"], "\n\"HashRevision\" : 3\n"),
        ] {
            let arguments = ["endpoint", "--cluster", "hashkv"] + flags
            let (ours, theirs) = (try call(.kvctl, arguments), try call(.etcdctl, arguments))
            #expect(ours.contains(addition))
            #expect(ours.replacing(addition, with: "\n") == theirs.replacing(addition, with: "\n"))
        }
        #expect(try call(.kvctl, command) != call(.kvctl, command + ["--rev", "2"]))
        let ours: String = try call(.kvctl, command + ["-w", "json"])
        let theirs: String = try call(.etcdctl, command + ["-w", "json"])
        let revision: String = #","hash_revision":3"#
        #expect(ours.contains(revision))
        #expect(ours.replacing(revision, with: "") == theirs.replacing(revision, with: ""))
    }

    @Test("puts, deletions and transactions print the same output")
    func writes() throws {
        // Write the keys first, so that both programs see the same previous values.
        for program in Program.allCases {
            try call(program, ["put", "k", "same"])
            try call(program, ["put", "p/1", "same"])
        }
        try expectSame("put", "k", "same")
        try expectSame("put", "k", "same", "--prev-kv")
        try expectSame("put", "k", input: "same")
        try expectSame("del", "none")
        try expectSame("del", "none", "--prev-kv")
        var outputs: [String] = []
        for program in Program.allCases {
            try call(.kvctl, ["put", "p/1", "one"])
            try call(.kvctl, ["put", "p/2", "two"])
            outputs.append(try call(program, ["del", "p/", "--prefix", "--prev-kv"]))
        }
        #expect(outputs[0] == outputs[1])
        try expectSame("txn", input: "mod(\"k\") > \"0\"\n\nput t 1\nget t\ndel none\n\nget k\n\n")
        try expectSame("txn", input: "ver(\"k\") = \"0\"\n\nput t 1\n\nget k\nget none\n\n")
    }

    @Test("lease commands print the same output")
    func leases() throws {
        var outputs: [[String]] = []
        for program in Program.allCases {
            var lines: [String] = []
            let grant = try call(program, ["lease", "grant", "100"])
            let lease = String(grant.split(separator: " ")[1])
            func add(_ arguments: String...) throws {
                lines.append(
                    try call(program, arguments).replacingOccurrences(of: lease, with: "ID"))
            }
            lines.append(grant.replacingOccurrences(of: lease, with: "ID"))
            try call(program, ["put", "l/1", "x", "--lease", lease])
            try call(program, ["put", "l/2", "x", "--lease", lease])
            try add("lease", "list")
            try add("lease", "keep-alive", "--once", lease)
            try add("lease", "timetolive", lease, "--keys")
            // The remaining TTL depends on timing.
            lines[3].replace(/remaining\([0-9]+s\)/, with: "remaining(…)")
            #expect(lines[3].contains("…"))
            try add("lease", "revoke", lease)
            try add("lease", "timetolive", lease)
            outputs.append(lines)
        }
        #expect(outputs[0] == outputs[1])
    }
}
