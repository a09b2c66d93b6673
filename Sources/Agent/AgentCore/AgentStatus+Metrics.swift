import KVDiscovery
import MartletServiceProcess

extension AgentStatus {
    /// The body of `GET /metrics`, in the Prometheus text format.
    var metrics: String {
        var text = ""
        func add(_ name: String, _ help: String, _ values: [(labels: String, value: Int)]) {
            text += "# HELP martlet_agent_\(name) \(help)\n# TYPE martlet_agent_\(name) gauge\n"
            for (labels, value) in values { text += "martlet_agent_\(name)\(labels) \(value)\n" }
        }
        let label = PrometheusText.label
        add("store_up", "Whether the store is reachable.", [("", storeError == nil ? 1 : 0)])
        add(
            "service_registered",
            "Whether the store has the current record of a service on this node.",
            services.compactMap { place, health in
                guard let instance = health.instance(on: machine, at: .now) else { return nil }
                let labels: String = "{\(label("service", place.service)),\(label("id", place.id))}"
                return (labels, registered.contains(instance) ? 1 : 0)
            })
        add(
            "check_passing", "Whether a health check of a service on this node is passing.",
            services.flatMap { place, health in
                zip(health.definition.checks, health.checks).map { definition, check in
                    let labels = [
                        label("service", place.service), label("id", place.id),
                        label("check", definition.id),
                    ]
                    return (
                        "{\(labels.joined(separator: ","))}", check.status == .passing ? 1 : 0
                    )
                }
            })
        add(
            "file_in_step", "Whether a rendered file is up to date and has been reloaded.",
            templates.map { ("{\(label("file", $0.path))}", $0.isUpToDate ? 1 : 0) })
        let names = proxies.map {
            "{\(label("port", "\($0.definition.port)")),\(label("service", $0.definition.service))}"
        }
        add(
            "port_connections", "Open connections through a TCP proxy.",
            zip(names, proxies).map { ($0, $1.connections) })
        add(
            "port_instances", "Instances that a TCP proxy balances across.",
            zip(names, proxies).map { ($0, $1.instances) })
        add("mistakes", "Errors in definitions and instance records.", [("", errors.count)])
        add(
            "definition_errors", "Errors in the definitions of services, templates and ports.",
            [("", definitionErrorCount)])
        return text
    }
}
