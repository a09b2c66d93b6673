import Testing

@testable import MartletTemplateFunctions

@Suite("Service functions in templates")
struct ServiceTests {
    private let data: SampleData = {
        var data = SampleData()
        let nodes = ["n1", "n2"].map { ServiceNode(name: $0, address: "10.0.0.\($0.last ?? "0")") }
        data.allNodes = nodes
        data.instances = [
            ServiceInstance(service: "web", id: "w3", node: nodes[1], port: 83, tags: ["b", "a"]),
            ServiceInstance(
                service: "web", id: "w1", node: nodes[1], port: 81, tags: ["a"], status: .warning),
            ServiceInstance(
                service: "web", id: "w2", node: nodes[0], address: "192.0.2.7", port: 82,
                status: .critical),
            ServiceInstance(service: "db", id: "d", node: nodes[0], port: 83),
        ]
        return data
    }()

    private func ids(_ query: String) -> String {
        rendered("{{range service \(query)}}{{.ID}} {{end}}", with: data)
    }

    @Test("a service query filters by tag and state, and lists a near node first")
    func queries() {
        #expect(ids("\"web\"") == "w3 ")
        #expect(ids("\"web|any\"") == "w2 w1 w3 ")
        #expect(ids("\"web\" \"warning\" ") == "w1 ")
        #expect(ids("\"a.web|warning, passing\"") == "w1 w3 ")
        #expect(ids("\"b.web@dc1|any\"") == "w3 ")
        #expect(ids("\"web~n2|any\"") == "w1 w3 w2 ")
        #expect(ids("\"web~_agent|any\"") == "w2 w1 w3 ")
        #expect(ids("\"web@dc9\"").contains("unknown datacenter dc9"))
        #expect(
            ids("\"web|fine\"").contains("use any, passing, warning, critical, maintenance"))
        #expect(ids("\"a b\"").contains("is not a valid service query"))
    }

    @Test("byTag, byPort and byMeta group instances")
    func groups() {
        func groups(_ call: String) -> String {
            rendered(
                "{{range $k, $l := \(call)}}{{$k}}:{{range $l}}{{.ID}}{{end}} {{end}}", with: data)
        }
        #expect(groups("service \"web|any\" | byTag") == "a:w1w3 b:w3 ")
        #expect(groups("service \"web|any\" | byPort") == "81:w1 82:w2 83:w3 ")
        #expect(groups("service \"web|any\" | byMeta \"x\"") == "_no_x_:w2w1w3 ")
        #expect(groups("byTag \"x\"") == "")
    }

    @Test("instances and nodes have consul-template's fields")
    func fields() {
        func first(_ text: String) -> String {
            rendered("{{with index (service \"web|any\") 2}}\(text){{end}}", with: data)
        }
        #expect(first("{{.Address}} {{.Tags}} {{.Tags.Contains \"b\"}}") == "10.0.0.2 [a b] true")
        #expect(first("{{.Tags | contains \"c\"}} {{join \",\" .Tags}}") == "false a,b")
        #expect(
            rendered(
                "{{with node \"n1\"}}{{.Node.Address}}{{range .Services}} {{.ID}}{{end}}{{end}}",
                with: data)
                == "10.0.0.1 d w2")
        #expect(rendered("{{(node \"x\").Node}}", with: data) == "<no value>")
        #expect(
            rendered("{{range services}}{{.Name}}{{.Tags}} {{end}}", with: data) == "db[] web[a b] "
        )
    }
}
