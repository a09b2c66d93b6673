import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// The rollout subscriber of `--as`, for one key range.
struct Subscription: Sendable {
    /// The argument of `--as`.
    let text: String
    private let client: KVClient
    private let range: KeyRange
    let identity: Subscriber
    let reports: SubscriberStatusReporter

    /// - Parameters:
    ///   - name: the key or prefix under which operators see the subscriber's status.
    ///   - later: the program's prefixes that take precedence.
    init(
        _ text: String, _ client: KVClient, _ publisher: StatusPublisher, to range: KeyRange,
        named name: String, before later: [String] = []
    ) {
        identity = publisher.subscriber
        self.text = text
        self.client = client
        self.range = range
        reports = SubscriberStatusReporter(client, range: name, before: later, publisher)
    }

    var updates: SubscriberRange {
        client.follow(
            range, as: identity, reports: reports,
            rolloutsDenied: SubscriberOption.warnOfStableValues)
    }

    /// Reports an applied revision. A failure, such as a missing permission, is only printed.
    func reportApplied(_ revision: Int64) async {
        await send { () throws(KVClientError) in try await reports.reportApplied(revision: revision)
        }
    }

    /// Reports that a revision could not be applied.
    func reportFailure(_ reason: String, at revision: Int64) async {
        await send { () throws(KVClientError) in
            try await reports.reportFailure(reason, at: revision)
        }
    }

    /// Removes the subscriber's status.
    func end() async { await reports.end() }

    private func send(_ report: () async throws(KVClientError) -> Void) async {
        do throws(KVClientError) {
            try await report()
        } catch {
            Output.printError("cannot report the subscriber's status: \(error)")
        }
    }
}
