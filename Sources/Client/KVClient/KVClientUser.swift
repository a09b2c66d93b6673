/// The credentials of a client. Printing them never reveals the password.
public struct KVClientUser: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The user's name.
    public var name: String
    /// The password. The client keeps it to log in again when its token expires.
    public var password: String

    /// Creates credentials.
    public init(name: String, password: String) {
        self.name = name
        self.password = password
    }

    /// The user's name.
    public var description: String { name }

    /// Hides the password from `dump` and from the description of a whole configuration.
    public var customMirror: Mirror { Mirror(self, children: ["name": name]) }
}
