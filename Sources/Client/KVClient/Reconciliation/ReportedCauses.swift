/// The causes that have been logged during an outage. A new one is logged too, because a refused
/// connection can give way to a certificate error, which no waiting fixes.
struct ReportedCauses {
    private static let maxCount: Int = 32

    private var reported: [(kind: KVClientError.Kind, cause: String)] = []

    /// Returns whether the error is worth a log line. The same cause at another endpoint is not.
    mutating func insert(_ error: KVClientError) -> Bool {
        // The text of a timeout varies with the time that was left.
        let isTimeout: Bool =
            error.isDialTimeout || [.timedOut, .outcomeUnknown].contains(error.kind)
        let entry: (kind: KVClientError.Kind, cause: String) = (
            error.kind, isTimeout ? "" : error.cause
        )
        guard reported.count < Self.maxCount, !reported.contains(where: { $0 == entry }) else {
            return false
        }
        reported.append(entry)
        return true
    }
}
