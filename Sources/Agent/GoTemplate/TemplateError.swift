/// An error in parsing or rendering a template.
public struct TemplateError: Error, Equatable, CustomStringConvertible {
    /// The category of an error.
    public enum Kind: Sendable {
        /// The template cannot be parsed.
        case syntax
        /// The template cannot be rendered with these values.
        case evaluation
        /// A resource limit was exceeded.
        case limit
    }

    /// The error's category.
    public let kind: Kind
    /// The template's name.
    public let name: String
    /// The 1-based line.
    public let line: Int
    /// The 0-based byte column; nil if only the line is known.
    public let column: Int?
    /// Go's error text, with the template's name, line and column.
    public let message: String
    /// The message without any data that the template read, for logs and status reports.
    public let redactedMessage: String
    /// How to fix the error; nil if no remedy is known.
    public let remedy: String?
    /// Whether data is not available yet. Such an error aborts only the statement that needs the
    /// data.
    let isWaiting: Bool

    init(
        kind: Kind, name: String, line: Int, column: Int?, message: String,
        redactedMessage: String? = nil, remedy: String? = nil, isWaiting: Bool = false
    ) {
        self.kind = kind
        self.name = name
        self.line = line
        self.column = column
        self.message = message
        self.redactedMessage = redactedMessage ?? message
        self.remedy = remedy
        self.isWaiting = isWaiting
    }

    /// The message and the remedy.
    public var description: String { message + (remedy.map { "; " + $0 } ?? "") }
}
