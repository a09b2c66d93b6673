import KVClient

/// The subscribers that receive a rollout's staged values.
public enum RolloutTarget: Equatable, Sendable, CustomStringConvertible {
    /// A percentage of all subscribers.
    case share(Double)
    /// The subscribers that have all of these labels. Each also has its name as the label `name`.
    case labels([String: String])

    /// Parses `10%` or `region=eu,tier=canary`.
    public init(_ text: String) throws(Subscriber.Fault) {
        let text = text[...].trimmingSpaces
        if text.last == "%" {
            guard let share = Double(text.dropLast().trimmingSpaces), share > 0, share <= 100 else {
                throw .init(
                    description:
                        "\"\(text)\" is not a percentage above 0 and up to 100, such as 10%")
            }
            self = .share(share)
            return
        }
        guard Double(text) == nil else {
            throw .init(description: "\"\(text)\" has no percent sign; write \(text)%")
        }
        let labels = try Subscriber.labels(text.split(separator: ",").map(String.init))
        guard !labels.isEmpty else {
            throw .init(
                description:
                    "the target is empty; use a percentage or labels, such as 10% or region=eu")
        }
        self = .labels(labels)
    }

    /// The text form, which `init(_:)` parses.
    public var description: String {
        switch self {
        case .share(let share): share == share.rounded() ? "\(Int(share))%" : "\(share)%"
        case .labels(let labels):
            labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
        }
    }

    /// Whether this target includes every subscriber of another one.
    public func covers(_ other: RolloutTarget) -> Bool {
        switch (self, other) {
        case (.share(let share), .share(let former)): share >= former
        case (.share(let share), .labels): share == 100
        case (.labels, .share): false
        case (.labels(let labels), .labels(let former)):
            labels.allSatisfy { former[$0.key] == $0.value }
        }
    }

    /// Whether the target includes a subscriber.
    ///
    /// - Parameters:
    ///   - subscriber: the subscriber to test.
    ///   - salt: differs for each rollout, so that the canaries are not always the same
    ///     subscribers.
    public func includes(_ subscriber: Subscriber, salt: String) -> Bool {
        switch self {
        case .share(let share):
            Double(StableHash.of(salt, subscriber.name) >> 11) / Double(1 << 53) * 100 < share
        case .labels(let labels):
            labels.allSatisfy { label, value in
                subscriber.labels[label] == value || (label == "name" && subscriber.name == value)
            }
        }
    }
}
