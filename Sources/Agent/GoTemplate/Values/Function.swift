/// A function or method that templates can call.
public final class Function {
    /// The arguments and context of a call.
    public struct Call {
        /// One value for each required parameter, followed by the variadic arguments.
        public let arguments: [Value]
        /// The rendering's meter. A function must charge it for work that grows faster than its
        /// arguments and result.
        public let meter: Meter
        let evaluation: Evaluation

        /// Renders a named definition of the current template.
        public func render(_ name: [UInt8], with data: Value) throws -> [UInt8] {
            try evaluation.render(name, with: data)
        }
    }

    /// The types of the required parameters.
    public let parameters: [ValueType]
    /// The type of the variadic parameter; nil if there is none.
    public let others: ValueType?
    let body: (Call) throws -> Value

    /// The type of the argument at an index, including variadic arguments.
    func parameter(_ offset: Int) -> ValueType {
        offset < parameters.count ? parameters[offset] : others ?? .any
    }

    /// Creates a function. An error that `body` throws becomes the template's error, and should be
    /// a `Failure` or `NotYet`.
    public init(
        _ parameters: ValueType..., others: ValueType? = nil,
        body: @escaping (Call) throws -> Value
    ) {
        self.parameters = parameters
        self.others = others
        self.body = body
    }
}

/// The error of a template function.
public struct Failure: Error, Equatable, CustomStringConvertible {
    /// The unredacted message, for the template's author.
    public var reason: String { text.full }
    let text: Reason
    /// Whether a resource limit was exceeded, as opposed to an error in the template.
    public let isLimit: Bool

    /// Creates a failure with this reason.
    public init(_ reason: Reason, isLimit: Bool = false) {
        text = reason
        self.isLimit = isLimit
    }

    /// The same as `reason`.
    public var description: String { reason }
}

/// Thrown by a function whose data is not available yet. The template then waits, because an empty
/// result would end up in the file.
public struct NotYet: Error {
    /// A description of the missing data for the operator, such as `the store has no key a/b`.
    public let reason: String

    /// Creates the error from a description of the missing data.
    public init(_ reason: String) { self.reason = reason }
}
