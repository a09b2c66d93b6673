import KVClient
import KVDiscovery
import MartletJSONCoding

/// A snapshot of the agent's services, templates, proxies and errors.
package struct AgentStatus: Sendable {
    var machine: ServiceDefinition.Machine
    var registrationFailure: KVClientError?
    var registered: [ServiceInstance]
    var services: [(place: ServiceDefinition.QualifiedID, health: ServiceHealth)]
    var templates: [TemplateStatus]
    var proxies: [ProxyManager.Status]
    var interruption: KVClientError?
    var errors: [DefinitionError]
    /// How many of the `errors` are in this node's definitions.
    var definitionErrorCount: Int = 0

    /// Why the agent cannot register or watch instances; nil if it can.
    package var storeError: String? {
        (registrationFailure ?? interruption).map { "\($0)" }
    }

    /// The header of `GET /status` that has `problemCount`.
    package static let problemsHeader: String = "Martlet-Problems"

    /// What keeps the agent from doing its work. A failing check is a result of that work.
    var problemCount: Int {
        (storeError == nil ? 0 : 1) + errors.count
            + templates.count { !$0.isUpToDate && !$0.isUpdating }
            + proxies.count { $0.error != nil }
    }

    /// The body of `GET /status`.
    var json: JSON {
        let now = ContinuousClock.now
        return .object([
            ("node", .string(machine.node)), ("address", .string(machine.address)),
            ("store", .string(storeError ?? "reachable")),
            ("services", .array(services.map { json($0.place, $0.health, now) })),
            (
                "templates",
                .array(
                    templates.map { file in
                        .object([
                            ("file", .string(file.path)), ("inStep", .bool(file.isUpToDate)),
                            ("state", .string(file.text)),
                        ])
                    })
            ),
            (
                "ports",
                .array(
                    proxies.map { port in
                        .object([
                            ("port", .integer(Int64(port.definition.port))),
                            ("service", .string(port.definition.service)),
                            ("connections", .integer(Int64(port.connections))),
                            ("instances", .integer(Int64(port.instances))),
                            ("trouble", .string(port.error ?? "")),
                        ])
                    })
            ),
            ("faults", .array(errors.map { .string("\($0)") })),
            ("zone", .string(machine.zone?.zone ?? "")),
            ("prefersZone", .bool(machine.prefersZone)),
        ])
    }

    private func json(
        _ place: ServiceDefinition.QualifiedID, _ health: ServiceHealth,
        _ now: ContinuousClock.Instant
    ) -> JSON {
        let instance = health.instance(on: machine, at: now)
        let isRegistered = registered.contains { $0 == instance }
        let checks = zip(health.definition.checks, health.checks).map { definition, check in
            JSON.object([
                ("id", .string(definition.id)), ("name", .string(definition.name)),
                ("status", .string(check.status.rawValue)),
                ("seconds", .integer((now - check.since).components.seconds)),
                ("reason", .string(check.reason)),
                ("last", .string(check.last?.reason ?? "")),
            ])
        }
        return .object([
            ("service", .string(place.service)), ("id", .string(place.id)),
            ("address", .string(instance?.address ?? "")),
            ("status", .string(instance?.status.rawValue ?? "removed")),
            ("registered", .bool(isRegistered)), ("checks", .array(checks)),
        ])
    }
}
