/// What one look at a cluster has shown about one thing.
struct Finding: Equatable {
    /// What is looked at, in the order in which it is told.
    enum Check: String, CaseIterable {
        case quorum, members, ports, progress, alarms, space, disks, clocks, versions, files
        case users, memory
        case tls, zones, fencing
    }

    enum Verdict: String {
        case ok, wrong
        /// A member doesn't tell: it is an older one, or etcd. That is no fault.
        case unknown
    }

    var check: Check
    var verdict: Verdict
    /// The member that it is about; empty if it is about all.
    var member = ""
    var text: String
    var remedies: [Remedy] = []

    /// Whether both say that the same is so, be it in other numbers.
    func isSame(as other: Finding) -> Bool {
        (check, verdict, member) == (other.check, other.verdict, other.member)
    }
}

/// A command that mends what is wrong.
struct Remedy: Equatable {
    /// The machine to run it on; nil where kvctl runs.
    var host: String?
    var command: String
    /// When it is the right one, if there are several.
    var condition = ""

    init(_ command: String, on host: String? = nil, if condition: String = "") {
        self.host = host
        self.command = command
        self.condition = condition
    }
}
