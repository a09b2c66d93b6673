import Testing

/// How long a test waits for a condition, a response or a command. It only catches a hang: a limit
/// on speed belongs in a benchmark.
package let hangLimitSeconds: Int = 120
package let hangLimit: Duration = .seconds(hangLimitSeconds)
package let hangLimitNanoseconds: Int64 = Int64(hangLimitSeconds) * 1_000_000_000

/// The same for a script or program that runs a whole scenario.
package let scriptLimitSeconds: Int = 1_200

/// A timeout that the product must not wait for. If it does, the test reaches the hang limit first.
package let beyondHangLimitSeconds: Int = 2 * hangLimitSeconds
package let beyondHangLimit: Duration = .seconds(beyondHangLimitSeconds)

extension Trait where Self == TimeLimitTrait {
    /// Applies the hang limit to a test whose waits have no deadline of their own.
    package static var failsOnHang: Self { .timeLimit(.minutes(hangLimitSeconds / 60)) }
}
