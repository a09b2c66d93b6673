import ServiceProcess

/// The process's limit of open files, and what of it clients may use.
///
/// A connection is an open file. Without a limit of their own, idle clients take the last one, and
/// the member can't open the next segment of its log: it would have to stop.
struct OpenFiles: Sendable {
    /// Kept back for the log, snapshots and the other members: some thirty files are open in the
    /// worst case seen, a link to each member more.
    private static let usualReserve = 128

    /// The limit in force.
    let limit: Int
    /// Files of that which clients can't have.
    var reserve: Int { min(Self.usualReserve, limit / 4) }
    /// A client whose connection gets this number, or a higher one, is turned away. The kernel gives
    /// the lowest free number, so as many files are open then.
    var clientCeiling: Int32 { Int32(clamping: limit - reserve) }

    /// Raises the soft limit as far as the hard one allows.
    static func raiseLimit() -> OpenFiles { OpenFiles(limit: OpenFileLimit.raise()) }

    /// What an operator is told when a client is turned away.
    var remedy: String {
        """
        \(limit - reserve) files are open, and the other \(reserve) of the limit of \(limit) are kept \
        for the log and the other members; raise the limit of open files (ulimit -Hn, LimitNOFILE= \
        of a systemd unit)
        """
    }
}
