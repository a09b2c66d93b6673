import KVClient
import KVRollouts
import Logging

/// Reports to the cluster whether templates applied or rejected the values of each watched prefix.
/// It runs on its owner's actor.
final class RolloutReports {
    typealias Prefix = [UInt8]

    /// What the reports need to know of one template.
    struct Reader {
        let dependencies: Set<TemplateDependency>
        let prefixes: Set<Prefix>
        /// Nil while its file is being updated.
        let state: RolloutFeedback.FileState?
    }

    private struct Account {
        let reporter: SubscriberStatusReporter
        var values: RolloutFeedback = RolloutFeedback()
    }

    /// With more dependencies, a failure counts for the whole prefix, so that the status stays small.
    private static let maxBlockedKeys: Int = 64

    private let client: KVClient
    private let wording: FailureWording
    private let isJob: Bool
    private let publisher: StatusPublisher
    private let log: Logger
    private var accounts: [Prefix: Account] = [:]
    /// The prefixes whose status may be out of date.
    private var pending: Set<Prefix> = []
    /// The reporters whose statuses are still to be removed.
    private var ended: [SubscriberStatusReporter] = []
    private var states: [String: RolloutFeedback.FileState?] = [:]
    /// Why the last report failed, which has been logged.
    private var failure: KVClientError.Kind?
    /// Many agents never get the permission to report, but it may also come back.
    private var denials: [Prefix: (backoff: Backoff, nextAttempt: ContinuousClock.Instant)] = [:]

    init(_ client: KVClient, _ publisher: StatusPublisher, _ settings: AgentSettings, log: Logger) {
        self.client = client
        self.publisher = publisher
        self.log = log
        isJob = settings.isOneShot
        wording = settings.failureWording
    }

    var subscriber: Subscriber { publisher.subscriber }

    func begin(_ prefix: Prefix) -> SubscriberStatusReporter {
        let reporter = SubscriberStatusReporter(
            client, range: String(decoding: prefix, as: UTF8.self),
            reader: "templates", publisher)
        reporter.describeProgram { [isJob] in $0.isJob = isJob }
        accounts[prefix] = Account(reporter: reporter)
        return reporter
    }

    func end(_ prefix: Prefix) {
        if let account = accounts.removeValue(forKey: prefix) { ended.append(account.reporter) }
        pending.remove(prefix)
        denials[prefix] = nil
    }

    func recordUpdate(of prefix: Prefix, revision: Int64) {
        accounts[prefix]?.values.recordUpdate(revision)
        denials[prefix]?.nextAttempt = .now
        pending.insert(prefix)
    }

    /// Has all statuses examined again, because a template reads other keys.
    func invalidate() { pending = Set(accounts.keys) }

    /// Publishes what has changed.
    ///
    /// - Parameter readers: returns the templates that read keys, by their destinations.
    nonisolated(nonsending) func publish(
        _ readers: nonisolated(nonsending) () async -> [String: Reader]
    ) async {
        // A prefix that is watched again has the same key, so its old status goes first.
        while let reporter = ended.popLast() { await reporter.setRetired(true) }
        // An update may arrive while the deployer is queried.
        let updateCounts: [Prefix: Int] = accounts.mapValues(\.values.updateCount)
        let all: [String: Reader] = await readers()
        let current: [String: RolloutFeedback.FileState?] = all.mapValues(\.state)
        if exchange(&states, with: current) != current { invalidate() }
        guard !pending.isEmpty else { return }
        let files: [Prefix: [String: RolloutFeedback.FileState?]] = files(of: all)
        let comparison = RolloutFeedback.comparison(for: all.values.map(\.dependencies))
        for prefix in pending where ended.isEmpty {
            let own: [String: RolloutFeedback.FileState] = files[prefix, default: [:]]
                .compactMapValues(\.self)
            guard own.count == files[prefix]?.count ?? 0, let account = accounts[prefix],
                account.values.updateCount == updateCounts[prefix],
                denials[prefix].map({ $0.nextAttempt <= .now }) ?? true
            else { continue }
            pending.remove(prefix)
            guard account.values.revision > 0 else { continue }
            let blocked: BlockedKeys? = Self.keys(
                readBy: own.filter { $1 != .upToDate }.keys.compactMap { all[$0] })
            account.reporter.describeProgram {
                $0.blocked = blocked
                $0.isReady = own.values.allSatisfy { $0 == .upToDate }
                $0.comparison = comparison
            }
            await report(own, of: prefix, account)
        }
    }

    private static func keys(readBy readers: [Reader]) -> BlockedKeys? {
        var blocked = BlockedKeys()
        for dependency in Set(readers.flatMap(\.dependencies)) {
            if case .key(let key) = dependency { blocked.keys.append(key) }
            if case .prefix(let prefix) = dependency { blocked.prefixes.append(prefix) }
        }
        guard blocked.keys.count + blocked.prefixes.count <= maxBlockedKeys else { return nil }
        blocked.keys.sort { $0.lexicographicallyPrecedes($1) }
        blocked.prefixes.sort { $0.lexicographicallyPrecedes($1) }
        return blocked
    }

    /// A file's failure as the store gets it.
    private func worded(_ failure: String) -> String {
        guard !failure.isEmpty else { return "" }
        let parts: [Substring] = failure.split(separator: FailureWording.outputMark, maxSplits: 1)
        return wording.text(String(parts[0]), output: parts.dropFirst().joined())
    }

    /// The states of the files whose templates read from each watched prefix.
    private func files(of readers: [String: Reader]) -> [Prefix: [String: RolloutFeedback
        .FileState?]]
    {
        let lengths: Set<Int> = Set(accounts.keys.map(\.count))
        var files: [Prefix: [String: RolloutFeedback.FileState?]] = [:]
        for (path, reader) in readers {
            for read in reader.prefixes {
                for length in lengths where length <= read.count {
                    let prefix: Prefix = Array(read[..<length])
                    guard pending.contains(prefix) else { continue }
                    files[prefix, default: [:]].updateValue(reader.state, forKey: path)
                }
            }
        }
        return files
    }

    nonisolated(nonsending) private func report(
        _ files: [String: RolloutFeedback.FileState], of prefix: Prefix, _ account: Account
    ) async {
        do throws(KVClientError) {
            switch account.values.report(files) {
            case .applied(let revision):
                try await account.reporter.reportApplied(revision: revision)
            case .failed(let reason, let revision):
                try await account.reporter.reportFailure(worded(reason), at: revision)
            case nil:
                await account.reporter.reportObstacle(
                    worded(RolloutFeedback.obstacle(in: files)), at: account.values.revision)
            }
            accounts[prefix]?.values.settle(files, account.values.updateCount)
            denials[prefix] = nil
            if denials.isEmpty { failure = nil }
        } catch {
            if exchange(&failure, with: error.kind) != error.kind {
                log.info("cannot report the templates' rollout status: \(error)")
            }
            guard accounts[prefix] != nil else { return }
            pending.insert(prefix)
            guard error.kind == .refused(.permissionDenied) else { return }
            var backoff: Backoff = denials[prefix]?.backoff ?? .afterUsualRejection
            let pause: Duration = backoff.next()
            denials[prefix] = (backoff, .now + pause)
        }
    }
}
