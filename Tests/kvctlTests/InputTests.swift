import Foundation
import KVClient
import MartletClientCommand
import MartletSettings
import Testing

@testable import kvctl

@Suite("Command-line arguments")
struct InputTests {
    @Test("lease IDs are hexadecimal and printed with sixteen digits")
    func leases() {
        #expect(LeaseText(argument: "694d81ad3b1ae205")?.id == 0x694d_81ad_3b1a_e205)
        #expect(LeaseText(argument: "0x1f")?.description == "000000000000001f")
        #expect(LeaseText(argument: "ffffffffffffffff")?.id == -1)
        #expect(LeaseText(argument: "xyz") == nil && LeaseText(argument: "") == nil)
    }

    @Test("global flags can precede the command, and boolean flags accept =true and =false")
    func rewriting() {
        #expect(
            ArgumentRewriting.rewrite([
                "--endpoints", "a:1", "-w=json", "--hex", "get", "k", "--prefix=true",
                "--prev-kv=false",
            ]) == ["get", "k", "--prefix", "--endpoints", "a:1", "-w", "json", "--hex"])
    }

    @Test("a value that ends in =true or =false is not rewritten")
    func rewritingValues() {
        let arguments = ["lease", "run", "--put=ready=true", "--put=off=false"]
        #expect(ArgumentRewriting.rewrite(arguments) == arguments)
    }

    @Test("every boolean flag accepts =true")
    func booleanFlags() throws {
        var names: [String: Set<String>] = [:]
        func collect(_ command: [String: Any]) {
            for argument in command["arguments"] as? [[String: Any]] ?? []
            where argument["shouldDisplay"] as? Bool == true {
                for name in argument["names"] as? [[String: String]] ?? []
                where name["kind"] == "long" {
                    names[argument["kind"] as? String ?? "", default: []].insert(
                        "--" + name["name"]!)
                }
            }
            (command["subcommands"] as? [[String: Any]])?.forEach(collect)
        }
        let dump = try JSONSerialization.jsonObject(with: Data(KVCtl._dumpHelp().utf8))
        collect(try #require((dump as? [String: Any])?["command"] as? [String: Any]))
        let flags = try #require(names["flag"]).subtracting(names["option"] ?? [])
        #expect(flags.subtracting(ArgumentRewriting.flags) == ["--help", "--version"])
        #expect(ArgumentRewriting.rewrite(["undo", "--atomic=false"]) == ["undo", "--no-atomic"])
    }

    @Test("arguments that are not UTF-8 keep their bytes")
    func bytes() throws {
        let word = String(rawBytes: [0x63, 0xe9])
        #expect(
            try PutArguments.parse([word, word]).operation(word.rawBytes).key
                == .init([0x63, 0xe9]))
        #expect(KeyValueText(argument: "k=" + word)?.value == [0x63, 0xe9])
        #expect(KeyValueText(argument: "k=\u{301}x")?.value == Array("\u{301}x".utf8))
        #expect(
            try ReadArguments.parse([word, "--prefix"]).request.rangeEnd == .init([0x63, 0xea]))
    }

    @Test("arguments after -- are not rewritten")
    func rewritingTail() {
        let tail = ["--", "echo", "--x=true", "-wjson"]
        #expect(
            ArgumentRewriting.rewrite(["--dial-timeout=1s", "watch", "k"] + tail)
                == ["watch", "k", "--dial-timeout=1s"] + tail)
    }

    @Test("endpoints come from the flag, then the environment, then the local default")
    func endpoints() throws {
        let flags = try ConnectionOptions.parse(["--endpoints", "a:1,b:2"])
        #expect(
            try flags.endpointList(EnvironmentDefaults { _ in "c:3" }).map(\.host) == ["a", "b"])
        let none = try ConnectionOptions.parse([])
        #expect(
            try none.endpointList(EnvironmentDefaults { $0 == "ETCDCTL_ENDPOINTS" ? "c:3" : nil })
                .map(\.host) == ["c"])
        #expect(try none.endpointList(EnvironmentDefaults { _ in "m:1" }).map(\.host) == ["m"])
        #expect(try none.endpointList(EnvironmentDefaults { _ in nil }).map(\.port) == [2_379])
    }

    @Test("each TLS setting comes from its flag, or else from its variable")
    func tls() throws {
        let variables = [
            "ETCDCTL_CACERT": "a", "ETCDCTL_CERT": "b", "MARTLET_CERT": "c", "ETCDCTL_KEY": "d",
            "ETCDCTL_INSECURE_SKIP_TLS_VERIFY": "true",
        ]
        let flags = try ConnectionOptions.parse(["--cacert", "x"])
        #expect(
            try flags.tls(EnvironmentDefaults { variables[$0] })
                == KVClientTLS(
                    caFile: "x", certificateFile: "c", keyFile: "d", skipsVerification: true)
        )
        #expect(
            try ConnectionOptions.parse([]).tls(EnvironmentDefaults { _ in nil }) == KVClientTLS())
        for text in ["--cert=a", "--key=a"] {
            let options = try ConnectionOptions.parse([text])
            #expect(throws: KVClientError.self) {
                try options.tls(EnvironmentDefaults { _ in nil })
            }
        }
        #expect(throws: KVClientError.self) {
            try ConnectionOptions.parse([]).tls(
                EnvironmentDefaults { $0.hasSuffix("VERIFY") ? "maybe" : nil })
        }
        #expect(
            ArgumentRewriting.rewrite([
                "--cacert", "a", "--insecure-skip-tls-verify=true", "get", "k",
            ])
                == ["get", "k", "--cacert", "a", "--insecure-skip-tls-verify"])
    }

    @Test("members of a restored cluster keep https:// where it was given")
    func restoredURLs() throws {
        let members = try InitialMembers(
            name: "a", cluster: "a=https://x:1,b=HTTPS://y:2,c=http://z:3", ownURLs: nil)
        #expect(members.all.flatMap(\.urls) == ["https://x:1", "https://y:2", "http://z:3"])
    }

    @Test("get's flags become the request that etcdctl would send")
    func getRequest() throws {
        let get = try ReadArguments.parse([
            "a", "--prefix", "--limit", "3", "--rev", "7", "--sort-by", "MODIFY", "--order",
            "DESCEND", "--consistency=s", "--keys-only",
        ])
        #expect(get.request.key == .init("a".utf8) && get.request.rangeEnd == .init("b".utf8))
        #expect(get.request.limit == 3 && get.request.revision == 7 && get.request.keysOnly)
        #expect(get.request.sortTarget == .mod && get.request.sortOrder == .descend)
        #expect(get.request.serializable)
        let range = try ReadArguments.parse(["a", "f", "--range"])
        #expect(range.request.rangeEnd == .init("f".utf8) && !range.request.serializable)
    }

    @Test(
        "conflicting flags are rejected",
        arguments: [
            ["a", "--prefix", "--from-key"], ["a", "b", "--prefix"], [],
            ["a", "--keys-only", "--print-value-only"],
        ])
    func contradictions(arguments: [String]) {
        #expect(throws: (any Error).self) { try GetCommand.parse(arguments) }
    }

    @Test("a KEY=VALUE argument is split at the first equals sign")
    func pairs() {
        #expect(KeyValueText(argument: "a=b=c")?.value == Array("b=c".utf8))
        #expect(KeyValueText(argument: "a=")?.value == [])
        #expect(KeyValueText(argument: "=b") == nil && KeyValueText(argument: "ab") == nil)
    }

    @Test("words for the shell are quoted only where needed")
    func shell() {
        #expect("a/b-1".shellQuoted == "a/b-1")
        #expect("a b'c".shellQuoted == "'a b'\\''c'")
        #expect("".shellQuoted == "''")
    }
}
