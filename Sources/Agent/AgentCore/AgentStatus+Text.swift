import KVDiscovery
import MartletTextDecoding

extension AgentStatus {
    /// The output of `kvagent status`.
    package var text: String {
        let now = ContinuousClock.now
        var lines = ["\(machine.node) at \(machine.address)"]
        if let zone = machine.zone?.zone {
            lines.append("zone       \(zone)" + (machine.prefersZone ? ", preferred" : ""))
        }
        lines.append("store      " + (storeError.map { "not reachable: \($0)" } ?? "reachable"))
        for (place, health) in services {
            let instance = health.instance(on: machine, at: now)
            let state = instance.map { "\($0.status.rawValue), \($0.address)" } ?? "removed"
            let isRegistered = instance == nil || registered.contains { $0 == instance }
            lines.append(
                "service    \(place.service)/\(place.id): \(state)"
                    + (isRegistered ? "" : ", not registered yet"))
            for (definition, check) in zip(health.definition.checks, health.checks) {
                let seconds = (now - check.since).components.seconds
                let reason = check.last?.reason ?? "no result yet"
                lines.append(
                    "  check    \(definition.name): \(check.status.rawValue) for \(seconds) s"
                        + (reason.isEmpty ? "" : ": \(Self.line(reason))"))
            }
        }
        for file in templates {
            lines.append("file       \(file.path): \(Self.line(file.text))")
        }
        for port in proxies {
            let load = "\(port.connections) connections, \(port.instances) instances"
            lines.append(
                "proxy      \(port.definition.port) to \(port.definition.service): "
                    + (port.error.map(Self.line) ?? load))
        }
        for fault in errors { lines.append("error      \(Self.line("\(fault)"))") }
        return lines.map { TerminalText.escaped($0.utf8) + "\n" }.joined()
    }

    /// Joins multi-line output into one line.
    private static func line(_ text: String) -> String {
        text.split { $0.isNewline }.joined(separator: " ")
    }
}
