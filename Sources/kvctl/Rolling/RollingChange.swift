import ClientCommand
import FoundationEssentials
import JSONCoding
import KVClient
import RollingCore
import Settings

/// An application's rolling change, as `kvctl rollout` shows it.
struct RollingChange {
    let name: String
    let state: Application
    private var causes: [FailedChange] = []

    init(name: String, state: Application) {
        self.name = name
        self.state = state
    }

    /// Those that are in progress or have stopped; nil if the caller may read no application.
    static func all(_ client: KVClient) async throws(KVClientError) -> [RollingChange]? {
        do throws(KVClientError) {
            return try await ApplicationKeys.readAll(client).map(RollingChange.init).filter {
                $0.state.obstacle != nil || $0.state.hasAbandonedChange
                    || $0.state.statuses.contains(where: \.isInChange)
            }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return nil
        }
    }

    var prefixes: [Application.Prefix] {
        state.proven.filter(\.value.record.isOpen).keys.sorted { $0.lexicographicallyPrecedes($1) }
    }

    var appliedCount: Int { state.statuses.count { $0.state == .ready } }

    func overlaps(_ prefix: [UInt8]) -> Bool {
        prefix.isEmpty || prefixes.contains { $0.starts(with: prefix) || prefix.starts(with: $0) }
    }

    /// Adds what has changed, if the change has stopped.
    func explained(_ client: KVClient, _ globals: GlobalOptions) async -> RollingChange {
        var result: RollingChange = self
        for prefix in prefixes where state.obstacle != nil {
            guard let suspects = SuspectChanges(under: prefix, state) else { continue }
            do {
                result.causes += try await suspects.read(client, globals)
            } catch {
                let name: String = String(rawBytes: prefix).shellQuoted
                Output.note("kvctl: cannot list the changes of \(name): \(error)")
            }
        }
        result.causes.sort { $0.revision > $1.revision }
        return result
    }

    /// Names the instances that cannot judge a change.
    private var healthWarning: String? {
        let names: [String] = state.statuses.filter { !$0.isHealthy && !$0.available }.map(\.name)
        guard !names.isEmpty else { return nil }
        return "UNHEALTHY or still starting, which counts against --max-unavailable: "
            + names.joined(separator: ", ")
    }

    func text(_ printer: Printer) -> [UInt8] {
        var head = TextBuilder()
        if let obstacle = state.obstacle {
            head.line("STOPPED by \(obstacle)")
        }
        for line in causes.flatMap({ $0.lines(printer) }) { head.line(line) }
        if let healthWarning { head.line(healthWarning) }
        let hasOutdated: Bool = state.statuses.contains { $0.outdated != nil }
        let rows: [[String]] = state.statuses.map {
            // It is the change that has stopped. The program runs.
            [
                $0.name, "\($0.revision)", $0.state == .stopped ? "held" : $0.state.rawValue,
                $0.available ? "yes" : "no",
            ]
                + (hasOutdated ? [$0.outdated?.joined(separator: ",") ?? ""] : [])
        }
        let header: [String] = ["INSTANCE", "REVISION", "STATE", "AVAILABLE"]
        return head.bytes
            + printer.columns(header + (hasOutdated ? ["OUTDATED VARIABLES"] : []), rows)
    }

    func json(outcome: RolloutOutcome? = nil) -> JSON {
        let instances: [JSON] = state.statuses.map { status in
            let outdated: [(String, JSON)] =
                status.outdated.map { [("outdated_variables", .array($0.map { .string($0) }))] }
                ?? []
            return .object(
                [
                    ("name", .string(status.name)), ("revision", .integer(status.revision)),
                    ("state", .string(status.state.rawValue)),
                    ("available", .bool(status.available)), ("healthy", .bool(status.isHealthy)),
                ] + outdated)
        }
        return JSONObject {
            $0.add("app", .string(name))
            $0.add("instances", .array(instances))
            if let obstacle = state.obstacle { $0.add("failure", .string(obstacle)) }
            if !causes.isEmpty { $0.add("changes", .array(causes.map(\.json))) }
            if let outcome { $0.add("outcome", .string(outcome.rawValue)) }
        }.json
    }
}
