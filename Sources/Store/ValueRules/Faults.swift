import ConfigDocuments
import JSONCoding

/// The reason that a value fails validation, for the client that wrote it.
///
/// It may quote numbers and names from the value. Those may be secrets, so a member never logs it.
public struct ValueFault: Error, Sendable, Hashable, CustomStringConvertible {
    /// The position of the error in the value.
    public let place: TextPlace
    /// The cause of the error, and the remedy if that is not obvious.
    public let reason: String
    /// Whether only the line is known, and not the column.
    var isWholeLine: Bool = false

    /// The position and reason on one line. An error that concerns the whole value has no position.
    public var description: String {
        if isWholeLine { return "line \(place.line): \(reason)" }
        return place == TextPlace(line: 1, column: 1) ? reason : "\(place): \(reason)"
    }
}

extension ValueFault {
    init(_ error: DocumentError) {
        self.init(
            place: TextPlace(line: error.line, column: 1), reason: error.reason, isWholeLine: true)
    }
}

/// The reason that a validation rule cannot be parsed, for the rule's author.
public struct RuleFault: Error, Sendable, Hashable, CustomStringConvertible {
    /// The position of the error in the rule.
    public let place: TextPlace
    /// The cause of the error, and the remedy.
    public let reason: String

    /// The position and reason on one line.
    public var description: String { "\(place): \(reason)" }
}

/// An error at a byte offset. Code that has the whole text converts it to a `ValueFault` or
/// `RuleFault` with a line and column.
struct Mistake: Error {
    var reason: String
    var offset = 0
    var path = ""

    init(_ reason: String, at offset: Int = 0, path: String = "") {
        self.reason = reason
        self.offset = offset
        self.path = path
    }

    init(_ fault: JSONReader.Fault) {
        self.init(fault.reason, at: fault.offset, path: fault.path)
    }

    func fault(of value: some Collection<UInt8>) -> ValueFault {
        ValueFault(place: TextPlace(offset, in: value, path: path), reason: reason)
    }

    func fault(ofRule text: some Collection<UInt8>) -> RuleFault {
        RuleFault(place: TextPlace(offset, in: text, path: path), reason: reason)
    }
}
