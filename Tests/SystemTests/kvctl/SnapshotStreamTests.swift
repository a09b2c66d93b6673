import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("Snapshots through pipes, and revisions after a restore", .serialized)
struct SnapshotStreamTests {
    @Test("save, status and restore use standard streams, pipes and links")
    func streams() async throws {
        let output = try await KvctlHarness().script(
            """
            set -o pipefail; cd "$DIR"; "$KVCTL" put key value >/dev/null
            keys() { "$KVCTL" snapshot status "$1" | cut -d, -f3; }
            "$KVCTL" snapshot save - | keys -
            "$KVCTL" snapshot save /dev/stdout -w json >redirected; keys - <redirected
            mkfifo pipe; "$KVCTL" snapshot save pipe >/dev/null & keys pipe; wait $!; [ -p pipe ]
            ln -s target link; "$KVCTL" snapshot save link >/dev/null; [ -L link ]; keys target
            "$KVCTL" snapshot save - | "$KVCTL" snapshot restore - --data-dir new --no-fence |
                grep -o '1 key'
            [ ! -e ./- ]
            """)
        #expect(output == " 1\n 1\n 1\n 1\n1 key\n")
    }

    @Test("a failed or truncated transfer fails on both sides")
    func failures() async throws {
        let output = try await KvctlHarness().script(
            """
            cd "$DIR"; head -c 1000000 /dev/urandom | "$KVCTL" put key - >/dev/null
            "$KVCTL" snapshot save whole >/dev/null
            "$KVCTL" snapshot save - 2>/dev/null | head -c 1 >/dev/null; [ "${PIPESTATUS[0]}" != 0 ]
            "$KVCTL" snapshot save - >/dev/full 2>/dev/null || echo "full $?"
            for bytes in 0 70000 -1 -32 -512; do
                head -c $bytes whole | "$KVCTL" snapshot status - 2>/dev/null || printf '%s ' $?
                head -c $bytes whole | "$KVCTL" snapshot restore - --data-dir new 2>/dev/null || echo $?
                [ ! -e new ]
            done
            "$KVCTL" snapshot save --dir - 2>/dev/null || echo "directory $?"
            """)
        #expect(output == "full 1\n" + String(repeating: "1 1\n", count: 5) + "directory 2\n")
    }

    @Test("every kind of source is bumped exactly, or by the time, and then serves", .needs(.xz))
    func bumps() async throws {
        let harness = try await KvctlHarness()
        let cluster = harness.cluster
        let archive = Repository.url("Tests/Etcd/EtcdBackupTests/Samples.tar.xz").path
        _ = try harness.script(
            """
            cd "$DIR"; "$KVCTL" put key value; "$KVCTL" snapshot save martlet.snap
            tar -xOf '\(archive)' 3.5.db >etcd.db
            """)
        #expect(cluster.terminate(0) == 0)
        let directory = cluster.dataDirectory(0)
        try FileManager.default.moveItem(atPath: directory, toPath: harness.path("survivor"))

        func restore(_ source: String, _ flags: String...) throws -> (old: Int, new: Int) {
            try? FileManager.default.removeItem(atPath: directory)
            let result = try run(
                ProcessCluster.program("kvctl").path,
                [
                    "snapshot", "restore", harness.path(source), "--without-users", "--no-fence",
                    "--name=n0",
                    "--data-dir", directory,
                    "--initial-cluster=n0=http://127.0.0.1:\(cluster.peerPorts[0])",
                ] + flags)
            let match = try #require(
                result.output.firstMatch(of: #/Revision (\d+) became (\d+)/#), "\(result)")
            return (try #require(Int(match.1)), try #require(Int(match.2)))
        }
        var previous: Int = 1_000_000_000
        for source in ["martlet.snap", "survivor", "etcd.db"] {
            let standard = try restore(source)
            #expect(standard.new > previous, "\(source): \(standard)")
            previous = standard.new
            #expect(try restore(source, "--bump-revision=7").new == standard.old + 7)
            #expect(try restore(source, "--bump-revision=0").new == standard.old)
            try cluster.start(0)
            try await cluster.waitUntilServing()
            let put = try harness.kvctl("put", "next", "1", "-w", "json")
            #expect(put.output.contains("\"revision\":\(standard.old + 1),"), "\(put)")
            cluster.kill9(0)
        }
    }
}
