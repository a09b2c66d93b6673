import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("Templates with a service that loses its last healthy instance")
struct EmptyServiceGuardTests {
    private static let listing: String =
        "{{range services}}{{range service .Name}}{{.Name}}:{{.Port}} {{end}}{{end}}"
    private static let named: String =
        #"{{range service "OLD"}}old:{{.Port}} {{end}}{{range service "web"}}web:{{.Port}} {{end}}"#

    private var state = EmptyServiceGuard()
    private var retained: [String] = []

    /// - Parameter old: the status of the service `old`; nil if it is not registered.
    private mutating func render(
        _ text: String, _ policy: EmptyServiceGuard.Policy, old: ServiceInstance.Status?, web: Int,
        isAfterOutage: Bool = false
    ) -> String {
        var instances = [ServiceInstance(service: "web", id: "1", host: "h", port: web)]
        if let old {
            instances.append(ServiceInstance(service: "old", id: "1", host: "h", port: 7))
            instances[1].status = old
        }
        let definition = TemplateDefinition(.text(text), destination: "out")
        let (view, outcome) = state.render(
            LoadedTemplate(definition), policy,
            TemplateCatalog(current: InstanceCatalog(instances)), isAfterOutage: isAfterOutage
        ) {
            TemplateView(
                definition, KeyCache(), $0, HostAddresses(), on: .init(node: "n", address: "h"))
        }
        guard case .complete(let bytes, _) = outcome else { return "incomplete" }
        retained = state.record(view)
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test(
        "other services stay up to date",
        arguments: [
            (named, .eachCall, nil, "old:7 web:2 "),
            (listing, .eachCall, .critical, "old:7 web:2 "),
            (listing, .eachCall, nil, "web:2 "), (named, .afterOutage, nil, "web:2 "),
            (listing, .afterOutage, .critical, "web:2 "), (named, .never, nil, "web:2 "),
        ] as [(String, EmptyServiceGuard.Policy, ServiceInstance.Status?, String)])
    mutating func others(
        text: String, policy: EmptyServiceGuard.Policy, old: ServiceInstance.Status?,
        expected: String
    ) {
        #expect(render(text, policy, old: .passing, web: 1) == "old:7 web:1 ")
        for _ in 1...2 { #expect(render(text, policy, old: old, web: 2) == expected) }
    }

    @Test(
        "an instance in the warning state is healthy only for a template that lists it",
        arguments: [
            (#"service "OLD""#, "passing"), (#"service "old|passing,warning""#, "warning"),
            (#"slice (service "old") 0 1"#, "passing"),
            (#"or (service "old") (service "OLD|warning")"#, "warning"),
        ])
    mutating func warning(query: String, expected: String) {
        let text = "{{range \(query)}}{{.Status}}{{end}}"
        #expect(render(text, .eachCall, old: .passing, web: 1) == "passing")
        // As after a restart, which keeps only the instances.
        state = EmptyServiceGuard(serving: Array(state.serving.values.joined()))
        #expect(render(text, .eachCall, old: .warning, web: 1) == expected)
        #expect(retained == (expected == "passing" ? ["old"] : []))
        #expect(render(text, .eachCall, old: .critical, web: 1) == expected)
        #expect(retained == ["old"])
    }

    @Test("instances that the file never had are not reported as kept")
    mutating func neverListed() {
        for status in [ServiceInstance.Status.warning, .critical] {
            #expect(render(Self.named, .eachCall, old: status, web: 1) == "web:1 ")
            #expect(retained.isEmpty)
        }
    }

    @Test(
        "after an outage, instances that vanish are kept for a while", arguments: [listing, named])
    mutating func outage(text: String) {
        _ = render(text, .afterOutage, old: .passing, web: 1)
        #expect(render(text, .afterOutage, old: nil, web: 2, isAfterOutage: true) == "old:7 web:2 ")
        #expect(render(text, .afterOutage, old: nil, web: 2) == "web:2 ")
        _ = render(text, .afterOutage, old: .passing, web: 1)
        #expect(render(text, .afterOutage, old: .critical, web: 1, isAfterOutage: true) == "web:1 ")
    }

    @Test(
        "every format has consul-template's default",
        arguments: [
            ("a.json", "", .afterOutage), ("a.yaml", "", .afterOutage),
            ("a.json", #","allow_empty":false"#, .eachCall),
            ("a.yaml", #","allow_empty":true"#, .never),
        ] as [(String, String, EmptyServiceGuard.Policy)])
    func policy(path: String, setting: String, expected: EmptyServiceGuard.Policy) {
        let text = #"{"template":{"contents":"x","destination":"/a"\#(setting)}}"#
        let items = TemplateFile(Array(text.utf8), path: path).content.items
        #expect(items.map(\.keepsLastInstances) == [expected])
    }
}
