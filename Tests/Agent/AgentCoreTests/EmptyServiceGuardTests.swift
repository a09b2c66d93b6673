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
        let catalog = state.apply(
            policy, to: TemplateCatalog(current: InstanceCatalog(instances)),
            isAfterOutage: isAfterOutage)
        let definition = TemplateDefinition(.text(text), destination: "out")
        let view = TemplateView(
            definition, KeyCache(), catalog, HostAddresses(), on: .init(node: "n", address: "h"))
        guard case .complete(let bytes, _) = LoadedTemplate(definition).render(view) else {
            return "incomplete"
        }
        _ = state.record(view.dependencies, of: catalog)
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test(
        "other services stay up to date",
        arguments: [
            (named, .always, nil, "old:7 web:2 "), (listing, .always, .critical, "old:7 web:2 "),
            (listing, .always, nil, "web:2 "), (named, .afterOutage, nil, "web:2 "),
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
        "after an outage, instances that vanish are kept for a while", arguments: [listing, named])
    mutating func outage(text: String) {
        _ = render(text, .afterOutage, old: .passing, web: 1)
        #expect(render(text, .afterOutage, old: nil, web: 2, isAfterOutage: true) == "old:7 web:2 ")
        #expect(render(text, .afterOutage, old: nil, web: 2) == "web:2 ")
        _ = render(text, .afterOutage, old: .passing, web: 1)
        #expect(render(text, .afterOutage, old: .critical, web: 1, isAfterOutage: true) == "web:1 ")
    }

    @Test(
        "the default depends on whether the file can be consul-template's",
        arguments: [
            ("a.json", "", .afterOutage), ("a.yaml", "", .always),
            ("a.json", #","allow_empty":false"#, .always),
            ("a.yaml", #","allow_empty":true"#, .never),
        ] as [(String, String, EmptyServiceGuard.Policy)])
    func policy(path: String, setting: String, expected: EmptyServiceGuard.Policy) {
        let text = #"{"template":{"contents":"x","destination":"/a"\#(setting)}}"#
        let items = TemplateFile(Array(text.utf8), path: path).content.items
        #expect(items.map(\.keepsLastInstances) == [expected])
    }
}
