import ArgumentParser
import Testing

@testable import kvctl

/// Scripts use the released command lines, so they must keep parsing. A line changes only with a
/// step in the changelog.
@Suite("Released command lines")
struct ReleasedCommandLineTests {
    static let lines = [
        "get a", "get a b --range", "get a --prefix", "get --prefix", "get --from-key",
        "get a --limit 3 --rev 7 --sort-by MODIFY --order descend --keys-only --consistency s",
        "get a --count-only", "get a --print-value-only --hex", "get a -w json", "get a -wtable",
        "get a --write-out=simple --prefix=true --consistency=l",
        "--endpoints a:1,b:2 --dial-timeout 1s --command-timeout 500ms get a",
        "get a --endpoints a:1 --endpoints b:2",
        "put a b", "put a", "put a -", "put a --file f", "put a -- -b",
        "put a b --lease 1f --prev-kv", "put a --ignore-value --lease 0x1f",
        "put a b --ignore-lease",
        "del a", "del a b --range", "del a --prefix --prev-kv", "del a --from-key",
        "txn", "txn -i", "txn --interactive",
        "watch a", "watch a b --range", "watch --prefix",
        "watch a --rev 5 --prev-kv --progress-notify",
        "watch a --prefix --no-initial --debounce 200ms --on-error stop -- sh -c x",
        "watch a --initial --on-error retry -- x",
        "lease grant 10", "lease revoke 1f", "lease keep-alive 1f", "lease keep-alive --once 1f",
        "lease timetolive 1f --keys", "lease list",
        "lease run --ttl 5 --put a=b --put c=d=e -- x --y",
        "ls", "ls a", "tree", "tree a", "edit a",
        "import folder --prefix a/ --dry-run", "export a/ folder",
        "endpoint health --wait 5s --cluster", "endpoint status --cluster -w table", "member list",
        "compaction 5 --physical", "compact 5", "snapshot save f", "snapshot status f", "version",
        "confirm 1f --revert", "rollout start a --from d --to 10% --continue-on-failure",
        "lock a --ttl 5",
    ]

    @Test("every released command line still parses", arguments: lines)
    func parse(line: String) throws {
        let arguments = line.split(separator: " ").map(String.init)
        let command = try KVCtl.parseAsRoot(ArgumentRewriting.rewrite(arguments))
        #expect(!(command is KVCtl))
    }

    @Test("an unknown flag is rejected")
    func refuse() {
        #expect(throws: (any Error).self) { try KVCtl.parseAsRoot(["get", "a", "--such-flag"]) }
    }
}
