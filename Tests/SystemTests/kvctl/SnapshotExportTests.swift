import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// `etcd_api/round_trip.py` restores exports with etcd itself.
@Suite("Exports in etcd's format", .serialized)
struct SnapshotExportTests {
    @Test("every source gives the same file, and what etcd cannot hold is named", .needs(.curl))
    func sources() async throws {
        let harness: KvctlHarness = try await KvctlHarness()
        let cluster: ProcessCluster = harness.cluster
        let output: String = try harness.script(
            """
            set -o pipefail; cd "$DIR"
            post() { curl -fsS "http://$MARTLET_ENDPOINTS/v3/$1" -d "$2"; }
            {
                until "$KVCTL" rules set port --exact 'integer 1..9'; do ((SECONDS < \(hangLimitSeconds))); done
                "$KVCTL" put port 1 --confirm-within 10m
                post lease/grant '{"ID":7,"TTL":600}'
                post memory/will '{"lease":7,"txn":{"success":[{"request_put":{"key":"YQ=="}}]}}'
                "$KVCTL" role add reader
                "$KVCTL" snapshot save own.snap
            } >/dev/null
            "$KVCTL" snapshot export cluster.db 2>&1
            "$KVCTL" snapshot export snapshot.db --from own.snap -w json
            cat own.snap | "$KVCTL" snapshot export - --from - >stream.db
            stat -c %a cluster.db
            """)
        #expect(
            output == """
                Exported revision 3 to cluster.db (41 kB): 2 keys, 2 leases, 0 users, 1 role
                kvctl: warning: etcd cannot hold 1 validation rule: exported as plain keys, not enforced
                kvctl: warning: etcd cannot hold 2 change history records: omitted
                kvctl: warning: etcd cannot hold 1 last will: omitted; the leases will expire without them
                kvctl: warning: etcd cannot hold 1 pending confirmation: omitted; the unconfirmed \
                changes become permanent
                {"path":"snapshot.db","revision":3,"totalKey":2,"totalSize":40992,"leases":2,\
                "users":0,"roles":1,"omitted":{"validationRules":1,"changeHistoryRecords":2,\
                "lastWills":1,"pendingConfirmations":1}}
                600

                """)

        let export: [String] = ["snapshot", "export", harness.path("member.db")]
        let fromMember: [String] = export + ["--from", cluster.dataDirectory(0)]
        let kvctl: String = ProcessCluster.program("kvctl").path
        #expect(try run(kvctl, fromMember).code == 1, "the member still runs")
        #expect(cluster.terminate(0) == 0)
        #expect(try run(kvctl, fromMember).code == 0)

        try cluster.start(0, cluster.arguments(0) + ["--snapshot-format=etcd"])
        try await cluster.waitUntilServing()
        let warnings: String = try harness.script(
            """
            cd "$DIR"
            "$KVCTL" snapshot save rpc.db 2>&1
            "$KVCTL" snapshot export copied.db 2>&1
            "$KVCTL" snapshot save --dir dated >/dev/null
            for file in {snapshot,stream,member,rpc,copied}.db dated/*; do cmp cluster.db $file >&2; done
            """)
        #expect(warnings.contains("has --snapshot-format etcd, so the snapshot has no change"))
        #expect(warnings.contains("the member sent etcd's format"))
        try await eventually("the member logs what it omitted") {
            cluster.log(0).contains("pendingConfirmations=1")
        }
    }

    @Test("a damaged or truncated source is named, and leaves no output")
    func damagedSources() async throws {
        let harness: KvctlHarness = try await KvctlHarness()
        _ = try harness.script(
            """
            cd "$DIR"; head -c 200000 /dev/urandom | "$KVCTL" put key -; "$KVCTL" put next value
            "$KVCTL" snapshot save whole; "$KVCTL" snapshot export etcd.db
            """)
        #expect(harness.cluster.terminate(0) == 0)
        let output: String = try harness.script(
            """
            cd "$DIR"; mkdir out empty; echo old >out/old
            damage() { printf damaged | dd of="$1" bs=1 seek=100000 conv=notrunc status=none; }
            for bytes in 0 70000 70176 -1 -544; do head -c $bytes whole >cut$bytes; done
            cp whole flipped; damage flipped
            head -c -32 flipped >unhashed
            cp -r '\(harness.cluster.dataDirectory(0))' member
            logs=(member/log-*); damage "${logs[0]}"
            for source in cut* flipped unhashed member empty missing etcd.db; do
                for file in out/new out/old -; do
                    "$KVCTL" snapshot export $file --from $source 2>error && echo "accepted $source"
                    grep -q "^kvctl: .*$source" error || cat error
                done
            done
            head -c -32 whole | "$KVCTL" snapshot export out/new --from - 2>/dev/null || echo "pipe $?"
            "$KVCTL" snapshot export - --from whole >/dev/full 2>/dev/null || echo "full $?"
            "$KVCTL" snapshot export whole --from whole 2>/dev/null || echo "backup $?"
            "$KVCTL" snapshot status whole >/dev/null
            cp -r '\(harness.cluster.dataDirectory(0))' intact
            for file in intact/log-* intact/identity; do
                "$KVCTL" snapshot export $file --from intact/ 2>/dev/null && echo "replaced $file"
            done
            for _ in 1 2; do "$KVCTL" snapshot export intact/etcd.db --from intact >/dev/null; done
            ls -A out; cat out/old
            """)
        #expect(output == "pipe 1\nfull 1\nbackup 2\nold\nold\n")
    }
}
