import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// The wait until one application's instances run the stored values.
///
/// It writes the barrier key. Each instance then reads its values again, and copies the barrier's
/// revision into its status. Without the barrier, an instance that has not seen the change yet would
/// look up to date.
struct ApplicationWait {
    let app: ApplicationKeys
    /// The last read.
    private(set) var state: Application
    /// The barrier of the previous wait.
    private let previousBarrier: Int64
    /// The revision of this wait's barrier, once it is written.
    private var barrier: Int64?
    private var departures: Departures = Departures()
    private var pace: TurnPace = TurnPace()

    init(_ app: ApplicationKeys, _ state: Application) {
        self.app = app
        self.state = state
        previousBarrier = state.barrier
        observeDepartures()
    }

    /// - Parameter client: one without a reason, or the change history would record the barrier.
    mutating func refresh(_ client: KVClient, _ loop: WaitLoop) async throws(KVClientError) {
        if barrier == nil { barrier = try await client.put(app.barrier, []).header.revision }
        state = try await app.read(client)
        pace.observe(app.name, state, loop)
        observeDepartures()
    }

    private mutating func observeDepartures() {
        let statuses: [Application.Instance] = state.statuses
        departures.observe(
            present: Departures.processCounts(statuses.map { ($0.name, "") }),
            pending: Set(statuses.filter { !isUpToDate($0) }.map(\.name)))
    }

    private func isUpToDate(_ instance: Application.Instance) -> Bool {
        instance.state == .ready && instance.probe >= barrier ?? .max
    }

    private var unchecked: [String] { departures.names }

    /// Nil while the change is open.
    var outcome: RolloutOutcome? {
        switch barrier.flatMap(state.outcome(ofBarrier:)) {
        case nil: nil
        case .applied: departures.isAwaitingReturn ? nil : .applied
        case .failed: .failed
        case .aborted: .aborted
        }
    }

    var change: RollingChange {
        var change = RollingChange(name: app.name, state: state)
        change.unchecked = unchecked
        return change
    }

    var progress: String {
        let count: Int = state.statuses.count(where: isUpToDate)
        return "\(count) of \(Words.count(state.instances.count, "instance")) up to date"
            + (unchecked.isEmpty ? "" : "; not checked, because gone: \(Words.list(unchecked))")
            + (change.stallWithNames.map { "; \($0)" } ?? "")
    }

    /// A canary rollout that selects one of the instances and has stopped, which has returned it to the
    /// stable values. Nil also if the caller may not read the rollouts.
    func stoppedRollout(_ client: KVClient) async throws -> StoredRollout? {
        guard let rollouts = try await ifPermitted({ try await client.rollouts() }) else {
            Output.note(
                "kvctl: canary rollouts are not checked without permission to read martlet/rollouts/"
            )
            return nil
        }
        let stopped: [StoredRollout] = rollouts.filter(\.isStopped)
        guard !stopped.isEmpty else { return nil }
        let names: Set<String> = Set(state.statuses.map(\.name) + state.lostInstances.map(\.name))
        let reports: [SubscriberStatus] =
            try await ifPermitted { try await client.subscriberStatuses() } ?? []
        let own: [SubscriberStatus] = reports.filter { names.contains($0.subscriber.name) }
        return stopped.first { stored in
            stored.failures.contains { names.contains($0.instance) }
                || RolloutProgress(stored, own).selectedCount > 0
        }
    }

    /// Whether the instances are up to date only because the latest change was reverted.
    func isChangeReverted(_ client: KVClient) async throws -> Bool {
        guard let barrier else { return false }
        return try await RevertCheck(state, client).isLatestChangeReverted(
            before: barrier, since: previousBarrier)
    }
}

extension RollingChange {
    /// The error of a wait for this change; nil for a success.
    func failure(of outcome: RolloutOutcome, limit: DurationArgument) -> CommandFailure? {
        let retry: String = retryCommand.map { ", or run: \($0)" } ?? ""
        switch outcome {
        case .applied, .promoted: return nil
        case .failed:
            return CommandFailure(
                "the change has stopped (\(state.stopReason ?? "")); correct the values\(retry)")
        case .aborted:
            return CommandFailure(
                "an unconfirmed change was reverted, or the store was restored; "
                    + "see kvctl history, and write the values again")
        case .timedOut:
            let rest: String =
                if let stallWithNames {
                    "the change is stalled (\(stallWithNames)); repair the instances\(retry)"
                } else if state.instances.isEmpty {
                    "no instance is running; start one with kvctl run --app \(name.shellQuoted)"
                } else {
                    "the change continues"
                }
            return CommandFailure("timed out after \(limit); \(rest)", status: ExitStatus.timedOut)
        }
    }
}
