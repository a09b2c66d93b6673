/// How the agent divides its limit of open files between its own work and its clients.
package struct DescriptorShares: Equatable, Sendable {
    /// The minimum reserve for the store connection, templates, state files and connections beyond
    /// the ceiling.
    private static let minWorkingReserve: Int = 48
    /// A probe may try IPv4 and IPv6 at once.
    private static let perProbe: Int = 2
    /// Two pipes, the standard input and the process handle.
    private static let perScript: Int = 6

    /// The limit of open files.
    let limit: Int
    /// The descriptors that are open at startup. Event loops make their number grow with the cores.
    let openAtStart: Int
    /// The descriptors that the health checks need if all run at once.
    var forChecks: Int = 0

    /// The shares of an agent without checks.
    package init(limit: Int, openAtStart: Int) {
        self.limit = limit
        self.openAtStart = openAtStart
    }

    /// The descriptors that admitted connections may hold in total.
    var forClients: Int {
        let working: Int = max(Self.minWorkingReserve, limit / 4)
        return max(0, limit - openAtStart - working - forChecks)
    }

    /// How many HTTP connections beyond the ceiling are handled at once, out of the working
    /// reserve.
    var overflowSlots: Int { min(max(limit / 16, 4), 256) }

    /// The maximum number of descriptors that one run of a check holds.
    static func descriptors(for probe: CheckDefinition.Probe) -> Int {
        switch probe {
        case .http, .tcp, .grpc, .udp, .h2ping: perProbe
        case .command: perScript
        case .report, .unusable: 0
        }
    }

    /// The advice for a rejected client and for the operator's log.
    var remedy: String {
        """
        clients may use \(forClients) of kvagent's \(limit) open files, and the rest is reserved for \
        health checks and the store; raise the limit of open files (ulimit -Hn, LimitNOFILE= of a \
        systemd unit)
        """
    }
}
