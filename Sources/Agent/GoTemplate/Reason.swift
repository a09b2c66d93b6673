/// The text of a rendering error, in full and with the template's data removed.
///
/// Every interpolation is redacted unless it is written `\(public: …)`, so a new message cannot
/// leak a secret by omission. Type names, limits and parts of the template's source are public.
public struct Reason: Sendable, Equatable, ExpressibleByStringInterpolation,
    StringInterpolationProtocol
{
    /// The text that replaces redacted data.
    public static let placeholder = "<redacted>"

    private(set) var full: String
    private(set) var redacted: String

    init(full: String, redacted: String) {
        self.full = full
        self.redacted = redacted
    }

    /// A reason without data.
    public init(stringLiteral text: String) { self.init(full: text, redacted: text) }

    /// The result of an interpolation.
    public init(stringInterpolation: Reason) { self = stringInterpolation }

    /// Starts an interpolation.
    public init(literalCapacity: Int, interpolationCount: Int) { self.init(full: "", redacted: "") }

    /// Appends fixed text.
    public mutating func appendLiteral(_ text: String) {
        full += text
        redacted += text
    }

    /// Appends a value that may derive from a secret.
    public mutating func appendInterpolation(_ value: some Any) {
        full += String(describing: value)
        redacted += Self.placeholder
    }

    /// Appends a value that is safe to log.
    public mutating func appendInterpolation(public value: some Any) {
        appendLiteral(String(describing: value))
    }

    /// Concatenates two reasons.
    public static func + (left: Reason, right: Reason) -> Reason {
        Reason(full: left.full + right.full, redacted: left.redacted + right.redacted)
    }
}
