import KVClient
import KVRollouts

/// Notices that a canary keeps ending without a graceful shutdown.
///
/// A process cannot report its own crash, and a container may have no file that outlives it. Each
/// start with staged values therefore adds a key beside the subscriber's status. A graceful shutdown
/// removes the keys, and otherwise their lease outlasts the pause before a restart. A deletion
/// counts them, because subscribers need no read permission there.
actor CrashLoopGuard {
    /// One abrupt end may have any cause.
    private static let crashLimit: Int64 = 2
    /// Longer than a supervisor's first pauses, and shorter than the interval of a cron job.
    private static let ttlSeconds: Int64 = 50
    private static let renewalInterval: Duration = .seconds(10)

    private let client: KVClient
    private let reports: SubscriberStatusReporter
    /// Nil unless this process has started with staged values.
    private var start: (rollouts: [Int64], lease: Int64, earlierCrashes: Int64)?

    init(_ client: KVClient, _ reports: SubscriberStatusReporter) {
        self.client = client
        self.reports = reports
    }

    /// Call this before the program gets the values.
    func recordStart(with staged: StagedKeys) async throws(KVClientError) {
        guard !staged.changed.isEmpty else { return }
        let prefix: [UInt8] = await reports.keyPrefix + " (starts with \(staged.rollouts))/".utf8
        let crashes: Int64 = min(try await client.delete(.prefix(prefix)), Self.crashLimit)
        let lease: Int64 = try await client.leaseGrant(ttlSeconds: Self.ttlSeconds).id
        start = (staged.rollouts, lease, crashes)
        for number in 0...crashes {
            try await client.put(prefix + Array("\(number)".utf8), [], lease: lease)
        }
    }

    /// Why the program must not get these staged values again; nil if it may.
    func objection(to staged: StagedKeys) -> String? {
        guard let start, start.rollouts == staged.rollouts, start.earlierCrashes == Self.crashLimit
        else { return nil }
        return "with the staged values, the program has repeatedly ended without a graceful "
            + "shutdown, unless several processes share its subscriber name"
    }

    /// Keeps the count while the program has the rollouts that it started with.
    func renew() async {
        while let start, await reports.stagedKeys.rollouts == start.rollouts, !Task.isCancelled {
            _ = try? await client.leaseKeepAlive(start.lease)
            try? await Task.sleep(for: Self.renewalInterval)
        }
    }

    /// After an error, the count ends with its lease.
    func recordGracefulShutdown() async {
        if let start { _ = try? await client.leaseRevoke(start.lease) }
    }
}
