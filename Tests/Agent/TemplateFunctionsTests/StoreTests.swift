import Testing

@testable import MartletTemplateFunctions

@Suite("Key functions in templates")
struct StoreTests {
    private let data: SampleData = {
        var data = SampleData()
        data.pairs = ["a/b": "1", "a/c/d": "2", "a/c/dd": "3", "top": "4"].sorted {
            $0.key < $1.key
        }
        .map { StoredPair(key: Array($0.key.utf8), value: Array($0.value.utf8)) }
        data.files = ["/etc/x": Array("file".utf8)]
        return data
    }()

    private func check(
        _ cases: KeyValuePairs<String, String>, _ dialect: ConfigurationTemplate.Dialect
    ) {
        for (call, result) in cases {
            #expect(rendered("{{\(call)}}", dialect, with: data) == result, "\(call)")
        }
    }

    @Test("consul-template keys may have a leading slash and a datacenter suffix")
    func consulKeys() {
        check(
            [
                "key \"a/b\"": "1", "key \"/a/b\"": "1", "key \"a/b@dc1\"": "1", "key \"\"": "",
                "len (tree \"/\")": "4", "len (ls \"/a/\")": "1", "keyExists \"/a/c\"": "false",
                "range tree \"a\"}}{{.Path}}:{{.Key}} {{end": "a/b:b a/c/d:c/d a/c/dd:c/dd ",
            ], .consulTemplate)
        #expect(
            rendered("{{key \"a@dc2\"}}", with: data).hasSuffix(
                "error calling key: unknown datacenter dc2; this is dc1, so remove @dc2"))
        #expect(
            rendered("{{key \"a?ns=x\"}}", with: data).contains("options after ? are not supported")
        )
    }

    @Test("confd keys must have a leading slash")
    func confdKeys() {
        check(
            [
                "getv \"/a/b\"": "1", "getv \"/x\" \"d\"": "d", "exists \"a/b\"": "false",
                "get \"/top\"": "{/top 4}", "ls \"/\"": "[top]", "ls \"/a\"": "[b c]",
                "lsdir \"/a\"": "[c]", "getvs \"/a/c/*\"": "[2 3]",
                "gets \"/a/c/?\"": "[{/a/c/d 2}]",
                "getvs \"a/*\"": "[]", "getvs \"/a/[!b]\"": "[1]", "getvs \"/a/[^b]\"": "[]",
            ], .confd)
        #expect(rendered("{{getv \"a/b\"}}", .confd, with: data).contains("write /a/b"))
        #expect(rendered("{{gets \"/[\"}}", .confd, with: data).contains("close each [ with ]"))
    }

    @Test("a missing key or file makes the template wait, with a reason for each")
    func waiting() {
        #expect(
            rendered(
                "{{key \"no\"}}{{file \"/no\"}}{{safeTree \"b\"}}{{safeLs \"top\"}}", with: data)
                    == """
                    waiting for key "no": the store has no key no
                    waiting for file "/no": the file /no does not exist
                    waiting for safeTree "b": the keys under b: there are none
                    waiting for safeLs "top": the keys under top: there are none
                    """)
        #expect(
            rendered("{{getv \"/no\"}}{{get \"/no\"}}", .confd, with: data) == """
                waiting for getv "/no": the store has no key /no
                waiting for get "/no": the store has no key /no
                """)
    }

    @Test("data that has not been fetched is never treated as empty")
    func notFetched() {
        let calls = [
            "key \"a\"", "keyExists \"a\"", "keyOrDefault \"a\" \"b\"", "ls \"a\"", "tree \"a\"",
            "service \"web\"", "services", "nodes", "node", "file \"/a\"",
            "sockaddr \"GetPrivateIP\"",
        ]
        for call in calls {
            #expect(
                rendered("{{\(call)}}", with: UnknownData()).hasPrefix("waiting for \(call): "),
                "\(call)")
        }
        let others = [
            "getv \"/a\" \"b\"", "exists \"/a\"", "gets \"/a\"", "getvs \"/a\"", "ls \"/\"",
            "fileExists \"/a\"",
        ]
        for call in others {
            #expect(
                rendered("{{\(call)}}", .confd, with: UnknownData()).hasPrefix(
                    "waiting for \(call): "),
                "\(call)")
        }
        #expect(
            rendered("{{lookupIP \"a\"}}", .confd, with: UnknownData()).hasSuffix(
                "this DNS lookup is not supported; use service, or keep the addresses in the store")
        )
    }

    @Test("a template's calls show which data it reads before it is rendered")
    func calls() throws {
        let text = "{{key \"a\"}}{{range service \"web\" \"any\"}}{{key .Name}}{{end}}"
        let template = try ConfigurationTemplate(
            Array(text.utf8), name: "t", dialect: .consulTemplate)
        #expect(
            template.calls.map(\.description) == ["key \"a\"", "service \"web\" \"any\"", "key …"])
    }
}
