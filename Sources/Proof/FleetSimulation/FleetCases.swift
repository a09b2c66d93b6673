/// A situation in which the promises of rolling changes are judged.
package protocol FleetScenario: CustomStringConvertible {
    func run(listener: ((String) -> Void)?) -> FleetResult
}

package struct FleetResult {
    /// The first one.
    package let violation: FleetViolation?
    package let excuses: Set<FleetExcuse>
}

/// A reason for which a check is skipped or relaxed. The promises allow each, but a rise in their
/// number can hide a fault.
package enum FleetExcuse: String, CaseIterable, Sendable {
    case provenVersionFailed = "an instance may stay behind, because the proven version has failed"
    case unreadyTakesValue = "an unready instance takes unproven values besides another"
    case goodValueFailed = "a good value stays stopped, because it has failed in a turn"
    case recentTurn = "an instance does not serve, but a turn was recent"
    case revertedValue = "a new instance gets a short grace, but a revert may be on trial"
    case advisedRetry = "a good change needs the retry that the status advises"
    case stallAfterStop = "the retry of a stopped change reveals a stall, which needs another"
    case unreadWrite = "new instances start with values that were written while none ran"

    /// In how many of 1,000 cases it may apply: somewhat more than it does.
    package var ceilingPermille: Int {
        switch self {
        case .provenVersionFailed, .revertedValue, .stallAfterStop, .unreadWrite: 1
        case .goodValueFailed, .recentTurn: 3
        case .advisedRetry: 70
        case .unreadyTakesValue: 380
        }
    }
}

/// All cases of `kvsim fleet`, by number.
package enum FleetCases {
    /// A prime, so that any run of consecutive numbers samples all dimensions.
    private static let stride: Int = 1_000_003

    package static let count: Int = FleetCase.count + HarmCase.count

    package static subscript(number: Int) -> any FleetScenario {
        let index: Int = number * stride % count
        return index < FleetCase.count
            ? FleetCase(index: index) : HarmCase(index: index - FleetCase.count)
    }
}

/// Splits a case's index into one choice for each dimension.
struct CaseIndex {
    private(set) var rest: Int

    init(_ index: Int) { rest = index }

    mutating func pick<Choice>(_ choices: [Choice]) -> Choice {
        defer { rest /= choices.count }
        return choices[rest % choices.count]
    }
}
