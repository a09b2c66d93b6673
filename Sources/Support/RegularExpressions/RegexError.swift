/// An invalid pattern, or a limit that compiling or matching exceeded.
package struct RegexError: Error, Equatable {
    /// The cause and the remedy, for the pattern's author.
    package let reason: String
    /// Whether a limit was exceeded, as opposed to a syntax error.
    package let isLimit: Bool

    /// The caller's step budget is exhausted.
    package static let outOfSteps = RegexError(
        "the regular expression takes too long; shorten it or the input", isLimit: true)

    init(_ reason: String, isLimit: Bool = false) {
        self.reason = reason
        self.isLimit = isLimit
    }

    /// Deducts steps from a budget.
    static func spend(_ count: Int, from stepsLeft: inout Int) throws(RegexError) {
        guard count <= stepsLeft else {
            stepsLeft = 0
            throw outOfSteps
        }
        stepsLeft -= count
    }
}
