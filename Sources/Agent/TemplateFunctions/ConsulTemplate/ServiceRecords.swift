import MartletGoTemplate

/// Converts services, instances and nodes to consul-template's types.
enum ServiceRecords {
    static let instanceType = "*dependency.HealthService"
    static let summaryType = "*dependency.CatalogSnippet"
    static let nodeType = "*dependency.Node"

    /// The sorted tags, with the method for `.Tags.Contains "x"`.
    private static func tags(_ tags: [String]) -> Value {
        let contains = Function(.text) { .bool(tags.contains($0.string(0))) }
        return .list(
            List(tags.sorted().map { .string($0) }, of: .text, methods: ["Contains": contains]))
    }

    static func summary(_ service: ServiceSummary) -> Value {
        .object(
            Record(summaryType, [("Name", .string(service.name)), ("Tags", tags(service.tags))]))
    }

    static func node(_ node: ServiceNode, datacenter: String) -> Value {
        .object(
            Record(
                nodeType,
                [
                    ("ID", .string(node.id)), ("Node", .string(node.name)),
                    ("Address", .string(node.address)), ("Datacenter", .string(datacenter)),
                    ("TaggedAddresses", .texts(under: node.taggedAddresses)),
                    ("Meta", .texts(under: node.metadata)),
                ]))
    }

    /// An instance as `node` returns it: its address is empty if it is the node's.
    static func instanceOfNode(_ instance: ServiceInstance) -> Value {
        .object(
            Record(
                "*dependency.CatalogNodeService",
                [
                    ("ID", .string(instance.id)), ("Service", .string(instance.service)),
                    ("Tags", tags(instance.tags)), ("Meta", .texts(under: instance.metadata)),
                    ("Port", .int(instance.port)), ("Address", .string(instance.address)),
                    ("EnableTagOverride", .bool(false)),
                ]))
    }

    static func instance(_ instance: ServiceInstance) -> Value {
        let node = instance.node
        let addressType = "api.ServiceAddress"
        let addresses = instance.taggedAddresses.map { name, address -> Map.Entry in
            let fields = [("Address", Value.string(address.host)), ("Port", .int(address.port))]
            return (.text(Array(name.utf8)), .object(Record(addressType, fields)))
        }
        let weights = Record(
            "api.AgentWeights",
            [
                ("Passing", .int(instance.weights.passing)),
                ("Warning", .int(instance.weights.warning)),
            ])
        return .object(
            Record(
                instanceType,
                [
                    ("Node", .string(node.name)), ("NodeID", .string(node.id)),
                    ("NodeAddress", .string(node.address)),
                    ("NodeTaggedAddresses", .texts(under: node.taggedAddresses)),
                    ("NodeMeta", .texts(under: node.metadata)),
                    ("ServiceMeta", .texts(under: instance.metadata)),
                    (
                        "Address",
                        .string(instance.address.isEmpty ? node.address : instance.address)
                    ),
                    ("ServiceTaggedAddresses", .map(Map(addresses, values: .object(addressType)))),
                    ("ID", .string(instance.id)), ("Name", .string(instance.service)),
                    ("Tags", tags(instance.tags)),
                    (
                        "Checks",
                        .list(
                            List(
                                instance.checks.map { check($0, of: instance) },
                                of: .object("*api.HealthCheck")))
                    ), ("Status", .string(instance.status.rawValue)), ("Port", .int(instance.port)),
                    ("Weights", .object(weights)),
                ]))
    }

    private static func check(
        _ check: ServiceInstance.Check, of instance: ServiceInstance
    ) -> Value {
        .object(
            Record(
                "*api.HealthCheck",
                [
                    ("Node", .string(instance.node.name)), ("CheckID", .string(check.id)),
                    ("Name", .string(check.name)), ("Status", .string(check.status.rawValue)),
                    ("Notes", .string(check.notes)), ("Output", .string(check.output)),
                    ("ServiceID", .string(instance.id)), ("ServiceName", .string(instance.service)),
                ]))
    }
}
