import Foundation
import KVClient
import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("Key and service lookups in templates") struct TemplateLookupTests {
    private func state(_ values: [String: String]) -> RangeUpdate {
        let pairs = values.sorted { $0.key < $1.key }.map { key, value in
            var pair = Etcd.KeyValue()
            (pair.key, pair.value) = (Data(key.utf8), Data(value.utf8))
            return pair
        }
        return .state(pairs, revision: 1)
    }

    private func render(
        _ text: String, _ keys: KeyCache = KeyCache(), _ instances: [ServiceInstance] = [],
        configure: (inout TemplateDefinition) -> Void = { _ in }
    ) -> String {
        var definition = TemplateDefinition(.text(text), destination: "out")
        configure(&definition)
        var machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        machine.datacenter = "eu"
        var catalog: TemplateCatalog = TemplateCatalog(current: InstanceCatalog(instances))
        catalog.current.setRecord(
            NodeRecord(address: "10.0.0.2", metadata: ["rack": "r1"]), ofNode: "n2")
        let view = TemplateView(
            definition, keys, catalog, HostAddresses(), on: machine)
        return switch LoadedTemplate(definition).render(view, revealsValues: true) {
        case .complete(let bytes, _): String(decoding: bytes, as: UTF8.self)
        case .waiting: "waiting"
        case .failed(let fault): "\(fault)"
        }
    }

    private func store(_ values: [String: String]) -> KeyCache {
        var keys = KeyCache()
        _ = keys.apply(state(values), of: [])
        return keys
    }

    @Test(
        "a key with a leading slash is looked up without it first, and then with it",
        arguments: [
            (#"{{key "/app/a"}} {{keyExists "/app/a"}} {{keyOrDefault "/app/a" "x"}}"#, "1 true 1"),
            (#"{{range ls "/app"}}{{.Key}} {{key .Path}}{{end}}"#, "a 1"),
            (#"{{range safeTree "/app/"}}{{.Key}},{{end}}"#, "a,b/c,"),
            (#"{{key "/both"}}"#, "plain"), (#"{{key "app/a"}}"#, "waiting"),
        ])
    func leadingSlash(template: String, expected: String) {
        let keys = store(["/app/a": "1", "/app/b/c": "2", "both": "plain", "/both": "rooted"])
        #expect(render(template, keys) == expected)
    }

    @Test("the lookup with a leading slash respects the prefix, and needs no permission")
    func leadingSlashLimits() {
        let template = #"{{keyOrDefault "/app/a" "none"}} {{len (ls "/app/")}}"#
        #expect(render(template, store(["/app/a": "1"])) { $0.prefix = "p" } == "none 0")
        var keys = KeyCache()
        _ = keys.apply(state([:]), of: Array("app/".utf8))
        #expect(render(template, keys) == "waiting")
        _ = keys.apply(
            .interrupted(KVClientError(.refused(.permissionDenied), cause: "")),
            of: Array("/app/".utf8))
        #expect(render(template, keys) == "none 0")
    }

    @Test(
        "a denial of the key without a slash does not hide the one with it, and never looks like a missing key",
        arguments: [
            (#"{{key "/app/a"}} {{keyExists "/app/a"}} {{len (ls "/app/")}}"#, "1 true 1"),
            (#"{{keyOrDefault "/app/b" "x"}}"#, "waiting"), (#"{{keyExists "/app/b"}}"#, "waiting"),
            (#"{{len (ls "/app/b/")}}"#, "waiting"), (#"{{len (ls "app/")}}"#, "waiting"),
        ])
    func deniedWithoutSlash(template: String, expected: String) {
        var keys = KeyCache()
        _ = keys.apply(state(["/app/a": "1"]), of: Array("/app/".utf8))
        #expect(render(template, keys) == "waiting")
        let denial = RangeUpdate.interrupted(KVClientError(.refused(.permissionDenied), cause: ""))
        for prefix in ["app/", "app/b/"] { _ = keys.apply(denial, of: Array(prefix.utf8)) }
        #expect(render(template, keys) == expected)
    }

    @Test("confd sees keys without trailing and doubled slashes")
    func confdSlashes() {
        let keys = store(["/p/sites/": "dir", "/p/sites/blog": "1", "/p/sites//shop": "2"])
        let template =
            #"{{getv "/sites"}} {{getv "/sites/shop"}} {{ls "/sites"}} {{getvs "/sites/*"}}"#
        let output = render(template, keys) { ($0.dialect, $0.prefix) = (.confd, "/p") }
        #expect(output == "dir 2 [blog shop sites] [1 2]")
    }

    @Test(
        "confd sees the keys of its Consul backend, unless the same path has a leading slash",
        arguments: [
            (#"{{getv "/app/a"}} {{exists "/app/x"}} {{getvs "/app/*"}}"#, "", "1 false [1 2]"),
            (#"{{getv "/a"}} {{getvs "/*"}}"#, "/app", "1 [1 2]"),
            (#"{{getv "/db/a"}} {{getvs "/db/*"}}"#, "", "rooted [rooted]"),
        ])
    func confdWithoutSlash(template: String, prefix: String, expected: String) {
        let keys = store(["app/a": "1", "app/b": "2", "/db/a": "rooted", "db/a": "3", "db/b": "4"])
        #expect(render(template, keys) { ($0.dialect, $0.prefix) = (.confd, prefix) } == expected)
    }

    @Test("confd's lookup without a leading slash covers the root, and needs one permission only")
    func confdWithoutSlashLimits() {
        let all = store(["/services/web/1": "", "app/a": "1", "martlet/a": "2"])
        #expect(render(#"{{getvs "/*/a"}}"#, all) { $0.dialect = .confd } == "[1]")
        let denial = RangeUpdate.interrupted(KVClientError(.refused(.permissionDenied), cause: ""))
        for (readable, denied, values, expected) in [
            ("/app/", "app/", [:], "none []"), ("app/", "/app/", ["app/a": "1"], "1 [1]"),
            ("app/", "/app/", [:], "waiting"),
        ] as [(String, String, [String: String], String)] {
            var keys = KeyCache()
            _ = keys.apply(state(values), of: Array(readable.utf8))
            _ = keys.apply(denial, of: Array(denied.utf8))
            let template = #"{{getv "/app/a" "none"}} {{getvs "/app/*"}}"#
            #expect(render(template, keys) { $0.dialect = .confd } == expected)
        }
    }

    @Test("a denied prefix does not hide a longer one that may be readable")
    func deniedPrefix() {
        let asked: Set<[UInt8]> = [[], Array("app/".utf8)]
        var keys = KeyCache()
        _ = keys.apply(state([:]), of: Array("/app/".utf8))
        #expect(keys.prefixesToWatch(for: asked) == [[]])
        _ = keys.apply(.interrupted(KVClientError(.refused(.permissionDenied), cause: "")), of: [])
        #expect(keys.prefixesToWatch(for: asked) == asked)
        #expect(render(#"{{getvs "/app/*"}}"#, keys) { $0.dialect = .confd } == "waiting")
    }

    @Test("services match in any case, and have consul-template's fields")
    func services() {
        var instance = ServiceInstance(service: "Redis", id: "r@n2", host: "10.0.9.9", port: 80)
        (instance.node, instance.nodeAddress, instance.localID) = ("n2", "10.0.0.2", "r")
        instance.tags = ["Primary"]
        instance.checks = [.init(name: "alive", status: .passing)]
        instance.checks[0].id = "service:r"
        let template = """
            {{range service "primary.redis@eu"}}{{.ID}} {{.Address}} {{.NodeAddress}} \
            {{(index .Checks 0).CheckID}}{{end}} {{datacenters}}
            """
        #expect(render(template, KeyCache(), [instance]) == "r 10.0.9.9 10.0.0.2 service:r [eu]")
        let metadata = #"{{range service "redis"}}{{.NodeMeta.rack}}{{end}}"#
        #expect(render(metadata, KeyCache(), [instance]) == "r1")
        #expect(render("{{range nodes}}{{.Node}} {{.Meta.rack}}{{end}}") == "n2 r1")
        let view = TemplateView(
            TemplateDefinition(.text(""), destination: "out"), KeyCache(), nil, HostAddresses(),
            on: .init(node: "", address: ""))
        _ = view.instances(of: "Redis")
        #expect(view.dependencies == [.catalog(.service("redis"))])
    }

    @Test("function_denylist rejects a template")
    func denylist() {
        let output = render(#"{{env "HOME"}}"#) { $0.deniedFunctions = ["e*"] }
        #expect(output.contains("env is in function_denylist"))
    }
}
