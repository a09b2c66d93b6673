// KVRollouts: canary rollouts of configuration changes.
//
// A rollout stages values for the keys under a prefix, and targets a set of subscribers. A targeted
// subscriber reads the stable values overlaid with the staged ones. All state is stored in ordinary
// keys, so rollouts work with any etcd v3 server.
//
// Guarantees. Targeting is stable across restarts, and a subscriber within a percentage is within
// every larger one. A subscriber never sees a partial promotion. If one subscriber reports a
// failure, the rollout stops for all, unless it continues on failure.
//
// Limits. A subscriber needs permission to read `martlet/rollouts/` and to write
// `martlet/instances/` and `martlet/rollouts/refusals/`. A rollout cannot delete keys.

/// A reader of configuration that takes part in rollouts. Its name must be stable across restarts.
public struct Subscriber: Equatable, Sendable {
    /// An invalid subscriber or rollout target.
    public struct Fault: Error, Equatable, Sendable, CustomStringConvertible {
        /// The cause and the remedy.
        public let description: String
    }

    /// How long a program must run with new values before they count as applied, by default.
    package static let settlingTime: Duration = .seconds(5)

    /// The name, such as `web-1`.
    public var name: String
    /// The labels that rollouts can target, such as `region` = `eu`.
    public var labels: [String: String]

    /// Creates a subscriber.
    public init(name: String, labels: [String: String] = [:]) {
        self.name = name
        self.labels = labels
    }

    /// Parses `web-1` or `web-1,region=eu,tier=canary`.
    public init(_ text: String) throws(Fault) {
        var parts = text.split(separator: ",", omittingEmptySubsequences: false).map { part in
            String(part.trimmingSpaces)
        }
        let name = parts.removeFirst()
        guard !name.isEmpty, !name.contains("="), !name.contains("/") else {
            throw Fault(
                description:
                    "a subscriber must start with a name without \"=\" or \"/\", as in web-1,region=eu"
            )
        }
        self.init(name: name, labels: try Self.labels(parts))
    }

    /// Parses labels of the form `region=eu`.
    static func labels(_ parts: [String]) throws(Fault) -> [String: String] {
        var labels: [String: String] = [:]
        for part in parts {
            let sides = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { String($0.trimmingSpaces) }
            guard sides.count == 2, !sides[0].isEmpty else {
                throw Fault(description: "\"\(part)\" is not a label; use the form region=eu")
            }
            guard labels.updateValue(sides[1], forKey: sides[0]) == nil else {
                throw Fault(description: "the label \(sides[0]) is set twice")
            }
        }
        return labels
    }
}

extension Substring {
    var trimmingSpaces: Substring {
        var text = drop { $0 == " " }
        while text.last == " " { text.removeLast() }
        return text
    }
}
