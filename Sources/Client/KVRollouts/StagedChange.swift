/// What a rollout changes in a subscriber's range, whether or not it selects that subscriber.
///
/// A canary proves nothing about values that its program never gets, such as another profile's
/// file. Only each subscriber knows that, so all of them report whether the change affects them.
package struct StagedChange: Equatable, Sendable {
    /// Replaces the values of some keys. Nil removes a key.
    package typealias Overrides = [[UInt8]: [UInt8]?]
    /// Whether the program could tell two variants of its values apart. In doubt, it could.
    package typealias Comparison = @Sendable (Overrides, Overrides) -> Bool

    /// Each key takes one comparison.
    private static let maxExaminedKeys: Int = 16

    /// The mod revision of the rollout's record.
    let rollout: Int64
    let isSelected: Bool
    var stable: Overrides = [:]
    var staged: Overrides = [:]

    /// The keys that are known to add nothing to a change that has an effect.
    func unusedKeys(_ differ: Comparison) -> [[UInt8]] {
        guard isSelected, (2...Self.maxExaminedKeys).contains(staged.count) else { return [] }
        let unused: [[UInt8]] = staged.keys.filter { key in
            var others: Overrides = staged
            others[key] = stable[key]
            return !differ(others, staged)
        }
        // Keys that make the same change hide each other.
        return unused.count == staged.count ? [] : unused
    }
}
