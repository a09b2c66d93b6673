/// A stored value cannot be converted to the requested type, or the stored values are rejected.
public struct KVConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The key in the store, and the path within its document if there is one.
    public let place: String
    /// What is wrong, such as the expected type and the actual value. Secret values are not quoted.
    public let cause: String

    /// Creates an error.
    public init(place: String, cause: String) {
        self.place = place
        self.cause = cause
    }

    /// A one-line message.
    public var description: String { "\(place): \(cause)" }

    static func invalidDocument(_ key: String, _ reason: String) -> Self {
        Self(place: key, cause: "invalid document: \(reason)")
    }

    static func disagreement(at place: String, with key: String) -> Self {
        Self(
            place: place,
            cause: "\(key) sets a different value; remove one of them, or "
                + "order them with Options.layers")
    }
}
