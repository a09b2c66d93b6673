import MartletConfigDocuments
import MartletJSONCoding

/// The reason that a value fails validation, for the client that wrote it.
///
/// It may quote numbers and names from the value. Those may be secrets, so a member never logs it.
public struct InvalidValueError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The position of the error in the value.
    public let position: TextPosition
    /// The cause of the error, and the remedy if that is not obvious.
    public let reason: String
    /// Whether only the line is known, and not the column.
    var isWholeLine: Bool = false

    /// The error for a secret key. It has the line and column, and nothing else of the value.
    package var concealed: InvalidValueError {
        InvalidValueError(
            position: TextPosition(line: position.line, column: position.column),
            reason:
                "the secret value is invalid; for the reason, use kvctl rules test --show-values",
            isWholeLine: isWholeLine)
    }

    /// The position and reason on one line. An error that concerns the whole value has no position.
    public var description: String {
        if isWholeLine { return "line \(position.line): \(reason)" }
        return position == TextPosition(line: 1, column: 1) ? reason : "\(position): \(reason)"
    }
}

extension InvalidValueError {
    init(_ error: DocumentError) {
        self.init(
            position: TextPosition(line: error.line, column: 1), reason: error.reason,
            isWholeLine: true)
    }
}

/// The reason that a validation rule cannot be parsed, for the rule's author.
public struct InvalidRuleError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The position of the error in the rule.
    public let position: TextPosition
    /// The cause of the error, and the remedy.
    public let reason: String

    /// The position and reason on one line.
    public var description: String { "\(position): \(reason)" }
}

/// An error at a byte offset. Code that has the whole text converts it to an `InvalidValueError` or
/// `InvalidRuleError` with a line and column.
struct ValidationError: Error {
    var reason: String
    var offset = 0
    var path = ""

    init(_ reason: String, at offset: Int = 0, path: String = "") {
        self.reason = reason
        self.offset = offset
        self.path = path
    }

    init(_ fault: JSONReader.ParseError) {
        self.init(fault.reason, at: fault.offset, path: fault.path)
    }

    func located(inValue value: some Collection<UInt8>) -> InvalidValueError {
        InvalidValueError(position: TextPosition(offset, in: value, path: path), reason: reason)
    }

    func located(inRule text: some Collection<UInt8>) -> InvalidRuleError {
        InvalidRuleError(position: TextPosition(offset, in: text, path: path), reason: reason)
    }
}
