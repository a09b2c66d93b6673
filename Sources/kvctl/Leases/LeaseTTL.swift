import ArgumentParser
import MartletClientCommand

/// A lease's time to live: a number of seconds as in etcdctl, or a duration with a unit.
struct LeaseTTL: ExpressibleByArgument, Equatable, CustomStringConvertible {
    static let standard = LeaseTTL(seconds: 10)

    /// Leases have a resolution of one second. A fraction is rounded up, so that the lease never
    /// expires earlier than requested.
    let seconds: Int64

    var description: String { "\(seconds)s" }
    var defaultValueDescription: String { description }

    private init(seconds: Int64) { self.seconds = seconds }

    init?(argument: String) {
        guard let seconds = Int64(argument) ?? DurationArgument(argument: argument)?.wholeSeconds
        else { return nil }
        self.seconds = seconds
    }
}
