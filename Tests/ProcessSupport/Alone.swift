import Foundation
import Testing

/// Whether other test processes run beside this one.
private let isShared: Bool = ProcessInfo.processInfo.environment["MARTLET_TEST_SHARED"] == "1"

extension Trait where Self == ConditionTrait {
    /// For a test that uses machine-wide state such as a fixed port, or in which other tests' load
    /// would trip a threshold of the product that the test cannot raise. It does not permit a
    /// limit on speed. The test is skipped beside other test processes. `Scripts/test.sh`
    /// recognizes the comment, and runs these tests one at a time afterwards.
    package static var alone: Self { .alone(if: true) }

    package static func alone(if condition: Bool) -> Self {
        .disabled(if: isShared && condition, "runs alone")
    }
}
