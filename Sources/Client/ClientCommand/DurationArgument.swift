import ArgumentParser
import MartletSettings

/// A duration in Go's syntax: `500ms`, `2s`, `1m30s`. A bare number means seconds.
package struct DurationArgument: ExpressibleByArgument, Equatable, CustomStringConvertible {
    private static let maxDays: UInt32 = 36_499

    package let duration: Duration
    package let description: String

    package var defaultValueDescription: String { description }

    /// The duration in seconds, rounded up.
    package var wholeSeconds: Int64 {
        duration.components.seconds + (duration.components.attoseconds > 0 ? 1 : 0)
    }

    /// Creates a default value from whole seconds.
    package init(_ duration: Duration) {
        self.duration = duration
        description = "\(duration.components.seconds)s"
    }

    package init?(argument: String) {
        // Days are accepted too, as in `--from 2d`.
        guard let duration = GoDuration.parse(argument, maxDays: Self.maxDays) else { return nil }
        self.duration = duration
        description = argument
    }
}
