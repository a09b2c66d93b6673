/// One result of a `kvctl doctor` check.
struct Finding: Equatable {
    /// The checks, in output order.
    enum Check: String, CaseIterable {
        case quorum, members, ports, progress, alarms, space, disks, clocks, versions, files
        case users, memory
        case tls, zones, fencing, backups, changes
    }

    enum Verdict: String {
        case ok, wrong
        /// Something outside the cluster needs attention. The cluster is healthy, so this is not a failure.
        case warning
        /// The member does not report the data, as with etcd. This is not a failure.
        case unknown
    }

    var check: Check
    var verdict: Verdict
    /// The affected member; empty for the whole cluster.
    var member = ""
    var text: String
    var remedies: [Remedy] = []

    /// Whether both have the same check, verdict and member. The texts may differ in their numbers.
    func isSame(as other: Finding) -> Bool {
        (check, verdict, member) == (other.check, other.verdict, other.member)
    }
}

/// A command that fixes or investigates a problem.
struct Remedy: Equatable {
    /// The machine to run it on; nil for the local one.
    var host: String?
    var command: String
    /// When to use the command, or what it shows.
    var condition = ""

    init(_ command: String, on host: String? = nil, if condition: String = "") {
        self.host = host
        self.command = command
        self.condition = condition
    }
}
