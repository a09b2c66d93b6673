import MartletGoTemplate

/// `service`, `nodes` and the other catalog functions.
struct ServiceFunctions {
    let data: any TemplateData

    private func instances(of service: String, _ meter: Meter) throws -> [ServiceInstance] {
        let instances = try data.instances(of: service).get("the service \(service)")
        try meter.spend(instances.count)
        return instances
    }

    private func instances(_ query: ServiceQuery, _ meter: Meter) throws -> Value {
        try data.check(datacenter: query.datacenter)
        if query.states?.contains(.warning) ?? true { data.noteUseOfWarnings(of: query.name) }
        let near = query.near == "_agent" ? data.ownNode : query.near
        let candidates = try data.candidates(for: query).get("the service \(query.name)")
        try meter.spend(candidates.count)
        let instances = candidates.filter { query.matches(tags: $0.tags, status: $0.status) }
            .sorted { left, right in
                let isNear = (left.node.name == near, right.node.name == near)
                guard isNear.0 == isNear.1 else { return isNear.0 }
                return (left.node.name, left.id) < (right.node.name, right.id)
            }
        return .list(
            List(
                instances.map(ServiceRecords.instance), of: .object(ServiceRecords.instanceType)))
    }

    private func checkDatacenter(_ call: Function.Call) throws(Failure) {
        try call.checkCount(atMost: 1)
        if !call.arguments.isEmpty {
            try data.check(datacenter: String(call.string(0).drop { $0 == "@" }))
        }
    }

    /// A node with all of its instances.
    private func node(_ name: String, _ meter: Meter) throws -> Value {
        let (node, services) = try data.node(name).get("the nodes")
        var instances: [ServiceInstance] = []
        for service in services {
            data.noteUseOfWarnings(of: service)
            instances += try self.instances(of: service, meter).filter {
                $0.node.name == name && $0.service == service
            }
        }
        instances.sort { ($0.service, $0.id) < ($1.service, $1.id) }
        return .object(
            Record(
                "*dependency.CatalogNode",
                [
                    (
                        "Node",
                        node.map { ServiceRecords.node($0, datacenter: data.datacenter) } ?? .null
                    ), ("Services", .list(List(instances.map(ServiceRecords.instanceOfNode)))),
                ]))
    }

    var table: FunctionTable {
        [
            "service": Function(others: .text) { call in
                // States may also be passed as separate arguments.
                let query = call.arguments.indices.map(call.string).joined(separator: "|")
                guard !query.isEmpty else {
                    return .list(List([], of: .object(ServiceRecords.instanceType)))
                }
                return try instances(try ServiceQuery(query), call.meter)
            },
            "services": Function(others: .text) { call in
                try checkDatacenter(call)
                let services = try data.services().get("the services").sorted { $0.name < $1.name }
                return .list(
                    List(
                        services.map(ServiceRecords.summary),
                        of: .object(ServiceRecords.summaryType)))
            },
            "nodes": Function(others: .text) { call in
                try checkDatacenter(call)
                let nodes = try data.nodes().get("the nodes").sorted { $0.name < $1.name }
                return .list(
                    List(
                        nodes.map { ServiceRecords.node($0, datacenter: data.datacenter) },
                        of: .object(ServiceRecords.nodeType)))
            },
            "node": Function(others: .text) { call in
                try call.checkCount(atMost: 1)
                let parts = (call.arguments.isEmpty ? "" : call.string(0))
                    .split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
                if parts.count > 1 { try data.check(datacenter: String(parts[1])) }
                let name = parts.first.map(String.init) ?? ""
                return try node(name.isEmpty ? data.ownNode : name, call.meter)
            },
            "datacenters": Function(others: .bool) { _ in .texts([Array(data.datacenter.utf8)]) },
        ]
    }
}
