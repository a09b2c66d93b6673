import ConfigDocuments
import JSONCoding

/// Why a value doesn't fit its rule, for whoever wrote the value.
///
/// It may quote numbers and names from the value. Those may be secrets, so a member never logs it.
public struct ValueFault: Error, Sendable, Hashable, CustomStringConvertible {
    /// Where it is wrong.
    public let place: TextPlace
    /// What is wrong there, and what to do if that isn't plain.
    public let reason: String
    /// Whether only the line of the place is known.
    var isWholeLine: Bool = false

    /// Place and reason on one line. A value that is wrong as a whole needs no place.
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

/// Why a text is no rule, for whoever wrote the rule.
public struct RuleFault: Error, Sendable, Hashable, CustomStringConvertible {
    /// Where it is wrong.
    public let place: TextPlace
    /// What is wrong there, and what to do.
    public let reason: String

    /// Place and reason on one line.
    public var description: String { "\(place): \(reason)" }
}

/// What is wrong behind so many bytes. It becomes a fault of a value or a rule where the whole text
/// is known.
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
