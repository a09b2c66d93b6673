import FoundationEssentials
import KVDiscovery
import Logging
import MartletConfigDocuments
import MartletFileAccess
import MartletJSONCoding
import MartletTextDecoding

/// Saves the state of TTL checks. Unlike other checks, the agent cannot run them again after a
/// restart, and the store forgets them when the agent's lease expires.
package struct TTLStateFile: Sendable {
    /// How long an update that keeps the status may remain unsaved.
    static let writeDelay: Duration = .seconds(5)
    private static let maxOutputBytes: Int = 1_024

    struct State: Sendable {
        var result: CheckResult
        /// When the TTL last started. It is wall-clock time, which continues across a reboot.
        var updated: Date

        /// The result after a restart. The check may have had a later update that was not saved.
        func result(ttl: Duration, at now: Date) -> CheckResult {
            let age: Duration = .seconds(now.timeIntervalSince(updated))
            return age > ttl + TTLStateFile.writeDelay ? .expired : result
        }
    }

    private let file: LocalCacheFile

    /// A file at this path, which need not exist.
    package init(path: String) { file = LocalCacheFile(path: path, isPrivate: true) }

    static func key(_ check: CheckDefinition, of place: ServiceDefinition.QualifiedID) -> ExactText
    {
        "\(place.service)/\(place.id)/\(check.id)".exact
    }

    /// The states by key, without malformed ones.
    func read() -> [ExactText: State] {
        var states: [ExactText: State] = [:]
        for (key, payload) in file.read() ?? [] {
            guard var object = try? FileObject(DocumentNode.definitions(payload), "a state"),
                let status = (try? object.string("status")).flatMap(ServiceInstance.Status.init),
                let output = try? object.string("output"),
                let milliseconds = try? object.integer("updatedMilliseconds", 0...Int.max)
            else { continue }
            states[key.exact] = State(
                result: CheckResult(status, output),
                updated: Date(timeIntervalSince1970: Double(milliseconds) / 1_000))
        }
        return states
    }

    func write(_ states: [ExactText: State], _ log: Logger) {
        let records = states.sorted { $0.key < $1.key }.map { key, state -> LocalCacheFile.Record in
            let output = state.result.reason.utf8.prefix(Self.maxOutputBytes)
            let json: JSON = .object([
                ("status", .string(state.result.status.rawValue)),
                ("output", .string(String(decoding: output, as: UTF8.self))),
                (
                    "updatedMilliseconds",
                    .integer(Int64(state.updated.timeIntervalSince1970 * 1_000))
                ),
            ])
            return (key.text, Array(json.text.utf8))
        }
        do {
            try file.write(records)
        } catch {
            log.warning(
                "cannot save the state of TTL checks, so a restart may reset them; check --state",
                metadata: ["cause": "\(error)"])
        }
    }
}
