import MartletRaftCore

/// A violated invariant.
public struct Violation: Error, Sendable, CustomStringConvertible {
    /// The name of the check that detected the violation.
    public var check: String
    /// The observed behaviour.
    public var detail: String

    init(_ check: String, _ detail: String) {
        self.check = check
        self.detail = detail
    }

    /// The name of the check, followed by the observed behaviour.
    public var description: String { "\(check): \(detail)" }
}

extension LogPosition {
    /// The position as `index@term`, for traces and violations.
    var label: String { "\(index)@\(term)" }
}
