/// The value of `--max-unavailable`.
package enum UnavailableLimit: Equatable, Sendable {
    case count(Int)
    case percentage(Int)

    package var isValid: Bool {
        switch self {
        case .count(let count): count >= 1
        case .percentage(let percentage): 1...100 ~= percentage
        }
    }

    /// A percentage is rounded down, but allows at least one instance.
    func count(of instances: Int) -> Int {
        switch self {
        case .count(let count): count
        case .percentage(let percentage): max(1, instances * percentage / 100)
        }
    }
}
