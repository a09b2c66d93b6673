import EtcdWire
import FoundationEssentials
import KVClient
import KVCore

/// The quota, and how it is used.
struct SpaceReport {
    /// The percentage of the quota at which to warn. Automatic compaction for space starts here
    /// too.
    static let fullPercent: Int64 = 80

    /// The logical size at which writes are rejected; nil if there is no quota or it is not
    /// reported.
    var quotaBytes: Int64?
    /// Whether the server reports its quota. etcd does since 3.6.
    var isQuotaKnown: Bool
    var usedBytes: Int64
    /// Nil if the server does not report the revision history separately.
    var historyBytes: Int64?
    var leaseBytes: Int64?
    /// The size of the change history, which is outside the quota.
    var changeHistoryBytes: Int64?
    var revision: Int64
    /// Whether the server is Martlet, which compacts automatically and needs no defragmentation.
    var isMartlet: Bool

    init(_ status: Etcd.StatusResponse) {
        let report = status.report
        let isLimited = status.dbSizeQuota > 0 && status.dbSizeQuota < .max
        quotaBytes = isLimited ? status.dbSizeQuota : nil
        isQuotaKnown = status.dbSizeQuota != 0
        usedBytes = status.dbSize
        historyBytes = report.historyBytes.map { Int64(clamping: $0) }
        leaseBytes = report.leaseBytes.map { Int64(clamping: $0) }
        changeHistoryBytes = report.keptBytes.map { Int64(clamping: $0) }
        revision = status.header.revision
        isMartlet = report.version != nil
    }

    /// The size of the live keys; nil if it is unknown.
    var keyBytes: Int64? {
        guard let historyBytes, let leaseBytes else { return nil }
        return max(usedBytes - historyBytes - leaseBytes, 0)
    }

    /// A size as a percentage of the quota.
    func percent(_ bytes: Int64) -> Int64? {
        quotaBytes.map { Int64((Double(bytes) / Double($0) * 100).rounded()) }
    }

    var isNearlyFull: Bool { percent(usedBytes).map { $0 >= Self.fullPercent } ?? false }
}

/// Scans the keys under a prefix in pages at one revision, and sums their sizes.
///
/// To limit the load on the server, it sleeps after each page for as long as the page took.
struct SpaceSurvey {
    /// The target size of a page. It is only an estimate, based on the previous page's values.
    private static let pageBytes: Int64 = 1 << 20
    private static let firstPageKeys: Int64 = 32
    private static let maxPageKeys: Int64 = 512
    private static let maxPause = Duration.seconds(1)

    let client: KVClient
    let prefix: [UInt8]

    /// - Returns: the sizes and their revision. If that revision was compacted during the scan, the
    ///   one at which the scan continued.
    func run(
        _ progress: (PrefixSizes.Entry) -> Void
    ) async throws -> (sizes: PrefixSizes, revision: Int64) {
        var request = Etcd.RangeRequest.keys(.prefix(prefix))
        request.limit = Self.firstPageKeys
        var scan = RangeScan(client, request, mayStream: false)
        var sizes = PrefixSizes(prefix: prefix)
        while true {
            let started = ContinuousClock.now
            let page: [Etcd.KeyValue]?
            do throws(KVClientError) {
                page = try await scan.next()
            } catch {
                guard error.matches(.compacted), scan.request.revision != 0 else {
                    throw error
                }
                scan.request.revision = 0
                continue
            }
            guard let page else { return (sizes, scan.request.revision) }
            let before = sizes.total.byteCount
            for pair in page { sizes.add([UInt8](pair.key), byteCount: Self.byteCount(pair)) }
            progress(sizes.total)
            let average = max((sizes.total.byteCount - before) / Int64(page.count), 1)
            scan.request.limit = min(
                max(Self.pageBytes / average, 1), scan.request.limit * 4, Self.maxPageKeys)
            try await Task.sleep(for: min(ContinuousClock.now - started, Self.maxPause))
        }
    }

    /// A key's contribution to Martlet's quota. It needs about as much in etcd's pages.
    private static func byteCount(_ pair: Etcd.KeyValue) -> Int64 {
        Int64(pair.key.count + pair.value.count) + Int64(StoreLimits.versionOverheadBytes)
    }
}
