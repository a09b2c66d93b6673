import Foundation
import MartletProcessSupport
import Testing

@testable import kvctl

@Suite("Dated backups", .serialized)
struct BackupRetentionTests {
    private let files: FileManager = .default

    private func names(_ harness: KvctlHarness) throws -> Set<String> {
        Set(try files.contentsOfDirectory(atPath: harness.path("backups")))
    }

    /// Advances the revision, saves a backup and returns its name.
    private func backUp(_ harness: KvctlHarness, keep: Int) throws -> String {
        try #require(try harness.kvctl("put", "key", "value").code == 0)
        let saved = try harness.kvctl(
            "snapshot", "save", "--dir", harness.path("backups"), "--keep", "\(keep)")
        try #require(saved.code == 0, "\(saved)")
        let line = try #require(saved.output.split(separator: "\n").first)
        return String(line.dropFirst("Snapshot saved at \(harness.path("backups"))/".count))
    }

    @Test("the newest N remain, and so does every file that is not an older backup of this store")
    func retention() async throws {
        let harness = try await KvctlHarness()
        func path(_ name: String) -> String { harness.path("backups/" + name) }
        let first: String = try backUp(harness, keep: 2)
        let cluster: UInt64 = try #require(BackupName(first)).storeID
        func name(_ seconds: Int, cluster: UInt64 = cluster, revision: Int64 = 1) -> String {
            BackupName(unixSeconds: seconds, storeID: cluster, revision: revision).text
        }
        let content = try Data(contentsOf: URL(filePath: path(first)))
        var otherCluster: Data = content
        otherCluster[12] ^= 1
        let foreign: [String: Data] = [
            "manual.snap": content, first + ".keep": content,
            name(1, cluster: cluster ^ 1): otherCluster, name(2): otherCluster,
            name(3): Data("notes".utf8), name(4): content.dropLast(),
            name(5, revision: 1_000): content, ".martlet-backup-1f.part": content,
        ]
        for (name, data) in foreign { try data.write(to: URL(filePath: path(name))) }
        try files.createSymbolicLink(atPath: path(name(6)), withDestinationPath: "manual.snap")
        try files.createDirectory(atPath: path(name(7)), withIntermediateDirectories: false)
        let others: Set<String> = Set(foreign.keys).union([name(6), name(7)])
        // Both must be removed: an abandoned download, and an old revision with a future date.
        _ = files.createFile(
            atPath: path(".martlet-backup-2e.part"), contents: content,
            attributes: [.modificationDate: Date(timeIntervalSinceNow: -25 * 3600)])
        try content.write(to: URL(filePath: path(name(4_000_000_000))))

        let second: String = try backUp(harness, keep: 2)
        #expect(try names(harness) == others.union([first, second]))
        let third: String = try backUp(harness, keep: 2)
        #expect(try names(harness) == others.union([second, third]))
        #expect(try harness.kvctl("snapshot", "status", path(third)).output.contains(", 4, 1, "))
        #expect(try files.attributesOfItem(atPath: path(third))[.posixPermissions] as? Int == 0o600)

        try #require(try harness.kvctl("put", "key", "value").code == 0)
        let json = try harness.kvctl(
            "snapshot", "save", "--dir", path(""), "--keep=1", "-w", "json")
        #expect(json.output.contains(#""removed":["\#(path(second))","\#(path(third))"]"#))
    }

    @Test("a failed backup removes nothing and leaves nothing")
    func failures() async throws {
        let harness = try await KvctlHarness(size: 3)
        let good: Set<String> = [try backUp(harness, keep: 2), try backUp(harness, keep: 2)]

        // A file size limit stands in for a full disk.
        let full: String = try harness.script(
            """
            head -c 50000 /dev/urandom | "$KVCTL" put large >/dev/null
            (trap '' XFSZ; ulimit -f 8; "$KVCTL" snapshot save --dir "$DIR/backups" --keep 1 2>&1) |
                cat
            """)
        #expect(full.contains("File too large") && !full.contains("saved"), "\(full)")
        #expect(try names(harness) == good)

        // Corruption between the network and the disk.
        let sample: String = try #require(good.first)
        var content = [UInt8](
            try Data(contentsOf: URL(filePath: harness.path("backups/" + sample))))
        content[100] ^= 1
        let name = BackupName(unixSeconds: 1, storeID: 1, revision: 99)
        let clusterID: UInt64 = try #require(
            try harness.kvctl("member", "list", "-w", "json").output.firstMatch(
                of: #/"cluster_id":(\d+)/#
            ).flatMap { UInt64($0.1) })
        let error = await #expect(throws: (any Error).self) {
            try await BackupDirectory(harness.path("backups")).add(
                name, of: clusterID, BackupEncryption.parse([])
            ) {
                try $0(content)
            }
        }
        #expect(String(describing: error).contains("failed verification"))
        #expect(try names(harness) == good)

        // A member without a majority may be stale.
        #expect(harness.cluster.terminate(1) == 0 && harness.cluster.terminate(2) == 0)
        let survivor: String = "--endpoints=127.0.0.1:\(harness.cluster.clientPorts[0])"
        let stale = try harness.kvctl(
            "snapshot", "save", "--dir", harness.path("backups"), "--keep", "1", survivor,
            "--command-timeout=500ms")
        #expect(stale.code == 1, "\(stale)")
        #expect(try names(harness) == good)
    }

    @Test(
        "invalid arguments are rejected with the flag and the remedy",
        arguments: [
            (
                ["--dir", "/dev/null/d", "--keep", "0"],
                #"--keep "0" is not a number of backups; pass"#
            ),
            (["--dir", "/dev/null/d", "--keep", "-1"], #"--keep "-1" is not a number"#),
            (["--dir", "/dev/null/d", "--keep", "7d"], "such as --keep 7"),
            (["--dir", "/dev/null/d", "--keep", ""], "omit --keep to keep all"),
            (["/dev/null/f", "--keep", "3"], "replace FILE with --dir"),
            (["/dev/null/f", "--dir", "/dev/null/d"], "pass one of them"),
            (["--dir", "/dev/null/d", "--no-require-quorum"], "save to FILE instead"),
            (["--dir", ""], "pass FILE, or --dir"), ([], "pass FILE, or --dir"),
        ])
    func usage(arguments: [String], message: String) throws {
        let result = try run(
            ProcessCluster.program("kvctl").path, ["snapshot", "save"] + arguments)
        #expect(result.code == 2 && result.errors.contains(message), "\(result)")
    }
}
