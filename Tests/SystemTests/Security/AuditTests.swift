import Foundation
import MartletProcessSupport
import Testing

@testable import KVServer

/// The audit log records which user changed which keys.
@Suite("The audit log", .serialized)
struct AuditTests {
    private struct Line: Decodable {
        var time: String
        var user: String
        var from: String?
        var change: String
        var put: [String]?
        var deleted: [String]?
        var keys: Int?
        var name: String?
        var revision: Int64
        var index: Int
        var cluster: String
    }

    /// Those of changes, without logins.
    private func lines(_ path: String) throws -> [Line] {
        try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
            .filter { $0.contains(#""revision":"#) }.map {
                try JSONDecoder().decode(Line.self, from: Data($0.utf8))
            }
    }

    @Test("a change of the members has its user and time, through any member", .needs(.python3))
    func membershipChanges() throws {
        try PythonScript.check("cluster/authors.py", ["members", PythonScript.programs])
    }

    @Test(
        "every member records each change once, with its user and without secrets", .needs(.etcdctl)
    )
    func whoChangedWhat() async throws {
        let cluster = try await ProcessCluster.withUsers()
        let (root, alice) = (
            Etcdctl(cluster: cluster, user: "root:secret"),
            Etcdctl(cluster: cluster, user: "alice:secret")
        )
        #expect(try alice.run("put", "/alice/a", "hidden").code == 0)
        #expect(try alice.run("put", "/bob/a", "hidden").code != 0)
        #expect(try alice.run("get", "/alice/a").code == 0)
        #expect(try alice.run("del", "/alice/none").code == 0)
        #expect(
            try alice.run("txn", on: 1, input: "\nput /alice/b 1\ndel /alice/a\n\n\n").code == 0)
        #expect(try root.run("user", "add", "carol:hidden", on: 2).code == 0)

        func isWritten(_ member: Int, count: Int) throws -> Bool {
            let path = cluster.dataDirectory(member) + "/audit.jsonl"
            return try FileManager.default.fileExists(atPath: path) && lines(path).count >= count
        }
        for member in 0..<3 {
            try await eventually("the records are written") { try isWritten(member, count: 4) }
        }
        // Entries that a member replays after a restart must not be recorded twice.
        cluster.kill9(0)
        try cluster.start(0)
        try await eventually("the member serves") { try alice.run("get", "/alice/a").code == 0 }
        #expect(try alice.run("put", "/alice/c", "hidden").code == 0)

        for member in 0..<3 {
            try await eventually("the last record is written") { try isWritten(member, count: 5) }
            let path = cluster.dataDirectory(member) + "/audit.jsonl"
            let lines = try lines(path)
            #expect(lines.map(\.change) == ["auth enable", "put", "txn", "user add", "put"])
            #expect(lines.map(\.user) == ["", "alice", "alice", "root", "alice"])
            #expect(lines.map(\.put) == [nil, ["/alice/a"], ["/alice/b"], nil, ["/alice/c"]])
            #expect(lines.map(\.deleted) == [nil, nil, ["/alice/a"], nil, nil])
            #expect(lines[3].name == "carol")
            #expect(lines.dropFirst().allSatisfy { $0.from?.hasPrefix("127.0.0.1:") == true })
            #expect(zip(lines, lines.dropFirst()).allSatisfy { $0.index < $1.index })
            #expect(lines[1].revision + 1 == lines[2].revision)
            let mode = try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions]
            #expect(mode as? Int == 0o600)
            #expect(!(try String(contentsOfFile: path, encoding: .utf8)).contains("hidden"))
        }
    }

    @Test(
        "the record of a deletion lists up to 100 keys, and their total if there are more",
        .needs(.etcdctl))
    func deletions() async throws {
        let cluster = try await ProcessCluster.withUsers()
        let alice = Etcdctl(cluster: cluster, user: "alice:secret")
        let keys = (100..<220).map { "/alice/\($0)" }
        let puts = keys.map { "put \($0) v\n" }.joined()
        #expect(try alice.run("txn", input: "\n\(puts)\n\n").code == 0)
        #expect(try alice.run("del", keys[0]).code == 0)
        #expect(try alice.run("del", "--prefix", "/alice/").code == 0)
        let path = cluster.dataDirectory(0) + "/audit.jsonl"
        try await eventually("the records are written") { (try? lines(path).count) == 4 }
        let last = try lines(path).suffix(2)
        #expect(last.map(\.deleted) == [[keys[0]], Array(keys[1...100])])
        #expect(last.map(\.keys) == [nil, 119])
    }

    @Test("a full file is rotated, and the oldest file is deleted")
    func rotation() throws {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let path = folder.appendingPathComponent("audit").path
        func content(_ path: String) -> String? {
            try? String(contentsOfFile: path, encoding: .utf8)
        }

        var file = RotatedFile(path: path, maxBytes: 8, maxRotatedFiles: 2)
        defer { file.close() }
        for number in 1...7 { try file.append(Array("l \(number)\n".utf8)) }
        #expect(content(path) == "l 7\n")
        #expect(content(path + ".1") == "l 5\nl 6\n")
        #expect(content(path + ".2") == "l 3\nl 4\n")
        #expect(content(path + ".3") == nil)
        #expect(try file.tail(maxBytes: 3) == Array(" 7\n".utf8))

        // An external tool such as logrotate moves the file.
        try FileManager.default.moveItem(atPath: path, toPath: path + ".old")
        #expect(try file.tail(maxBytes: 100) == Array("l 5\nl 6\n".utf8))
        try file.append(Array("l 8\n".utf8))
        #expect(content(path) == "l 8\n")
        #expect(content(path + ".old") == "l 7\n")

        // A truncated line is terminated before the next one is appended.
        try "l".write(toFile: path, atomically: false, encoding: .utf8)
        try file.append(Array("l 9\n".utf8))
        #expect(content(path) == "l\nl 9\n")
    }

    @Test("a record's log index is read back only for the same cluster")
    func index() {
        let line = Array(#"{"put":["a"],"revision":7,"index":12,"cluster":"ab"}"#.utf8)
        #expect(AuditLine.index(in: line, of: "ab") == 12)
        #expect(AuditLine.index(in: line, of: "b") == nil)
        #expect(AuditLine.index(in: line.dropLast(), of: "ab") == nil)
    }
}
