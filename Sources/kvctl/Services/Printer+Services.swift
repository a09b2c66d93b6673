import FoundationEssentials
import KVDiscovery
import MartletJSONCoding

extension Printer {
    /// One row for each service, with the number of instances in each state.
    func services(_ services: [ServiceCatalog.Service]) -> [UInt8] {
        let states: [ServiceInstance.Status] = ServiceInstance.Status.allCases
        if format == .json {
            let items: [JSON] = services.map { service in
                let counts: [(String, JSON)] = states.map {
                    ($0.rawValue, .integer(Int64(service.count($0))))
                }
                return .object(
                    [
                        ("name", .string(service.name)),
                        ("instances", .integer(Int64(service.instances.count))),
                    ] + counts + [("tags", .array(Self.tags(service).map(JSON.string)))])
            }
            return jsonLine(.array(items))
        }
        guard !services.isEmpty else { return [] }
        let rows: [[String]] = services.map { service in
            let counts: [String] = states.map { "\(service.count($0))" }
            return [service.name] + counts + [Self.tags(service).joined(separator: ",")]
        }
        return columns(["SERVICE"] + states.map { $0.rawValue.uppercased() } + ["TAGS"], rows)
    }

    /// One row for each instance, followed by drain reasons and failing checks.
    func service(_ service: ServiceCatalog.Service) -> [UInt8] {
        if format == .json { return jsonLine(Self.json(service)) }
        var rows: [[String]] = []
        var details: [String] = []
        for instance in service.instances {
            let registered: ServiceInstance = instance.withoutOverride
            let isDrained: Bool = instance.override.drainReason != nil
            let weight: String =
                instance.override.weight == nil ? "" : " (registered \(registered.weight))"
            rows.append([
                instance.id, instance.address, instance.node,
                isDrained ? "drained (\(registered.status.rawValue))" : instance.status.rawValue,
                "\(instance.weight)\(weight)", instance.tags.joined(separator: ","),
            ])
            details += Self.drainDetail(instance.id, instance.override)
            for check in registered.checks where check.status != .passing {
                let output: String = check.reason.isEmpty ? check.notes : check.reason
                details.append(
                    "\(instance.id): check \"\(check.name)\" is \(check.status.rawValue)"
                        + (output.isEmpty ? "" : ": \(output)"))
            }
        }
        for (id, override) in service.unregistered {
            let status: String =
                override.drainReason == nil ? "not registered" : "drained (not registered)"
            rows.append([id, "", "", status, override.weight.map { "\($0)" } ?? "", ""])
            details += Self.drainDetail(id, override)
        }
        var text = TextBuilder()
        text.raw(columns(["ID", "ADDRESS", "NODE", "STATUS", "WEIGHT", "TAGS"], rows))
        if !details.isEmpty { text.line("") }
        for detail in details { text.line(cell(Data(detail.utf8))) }
        return text.bytes
    }

    private static func drainDetail(_ id: String, _ override: InstanceOverride) -> [String] {
        guard let reason = override.drainReason, !reason.isEmpty else { return [] }
        return ["\(id): drained: \(reason)"]
    }

    private static func tags(_ service: ServiceCatalog.Service) -> [String] {
        Set(service.instances.flatMap(\.tags)).sorted()
    }

    private static func json(_ service: ServiceCatalog.Service) -> JSON {
        let unregistered: [JSON] = service.unregistered.map {
            .object([("id", .string($0.id)), ("override", json($0.override))])
        }
        return .object([
            ("name", .string(service.name)), ("instances", .array(service.instances.map(json))),
            ("unregistered", .array(unregistered)),
        ])
    }

    private static func json(_ instance: ServiceInstance) -> JSON {
        let checks: [JSON] = instance.checks.map { check in
            .object([
                ("id", .string(check.id)), ("name", .string(check.name)),
                ("status", .string(check.status.rawValue)), ("output", .string(check.reason)),
                ("notes", .string(check.notes)),
            ])
        }
        let metadata: [(String, JSON)] = instance.metadata.sorted { $0.key < $1.key }
            .map { ($0.key, .string($0.value)) }
        let registered: ServiceInstance = instance.withoutOverride
        return .object([
            ("id", .string(instance.id)), ("host", .string(instance.host)),
            ("port", .integer(Int64(instance.port))), ("node", .string(instance.node)),
            ("status", .string(instance.status.rawValue)),
            ("weight", .integer(Int64(instance.weight))),
            ("registered_status", .string(registered.status.rawValue)),
            ("registered_weight", .integer(Int64(registered.weight))),
            ("override", json(instance.override)),
            ("tags", .array(instance.tags.map(JSON.string))), ("meta", .object(metadata)),
            ("checks", .array(checks)),
        ])
    }

    private static func json(_ override: InstanceOverride) -> JSON {
        JSONObject {
            $0.add("drained", .bool(override.drainReason != nil))
            if let reason = override.drainReason { $0.add("reason", .string(reason)) }
            if let weight = override.weight { $0.add("weight", .integer(Int64(weight))) }
        }.json
    }
}
