import MartletServiceProcess

/// The process's open file limit, and the part of it that clients may use.
///
/// Each connection takes a descriptor. Without a separate limit, idle clients could take them all,
/// and the member would have to stop when it cannot open the next log segment.
struct OpenFiles: Sendable {
    /// The descriptors reserved for the log, snapshots and peers. The worst case observed is about
    /// thirty, plus the links to each member.
    private static let defaultReserve = 128

    /// The effective limit.
    let limit: Int
    /// The number of descriptors that clients cannot use.
    var reserve: Int { min(Self.defaultReserve, limit / 4) }
    /// A client connection with this descriptor or a higher one is rejected. The kernel assigns the
    /// lowest free descriptor, so its value shows how many files are open.
    var clientCeiling: Int32 { Int32(clamping: limit - reserve) }

    /// Raises the soft limit to the hard limit.
    static func raiseLimit() -> OpenFiles { OpenFiles(limit: OpenFileLimit.raise()) }

    /// The cause and remedy to log when a client connection is rejected.
    var remedy: String {
        """
        \(limit - reserve) files are open, and the other \(reserve) of the limit of \(limit) are \
        reserved for the log and peers; raise the open file limit (ulimit -Hn, or LimitNOFILE= in \
        the systemd unit)
        """
    }
}
