import KVClient
import MartletClientCommand
import MartletRollingCore

/// The wait until one application's instances run the stored values.
///
/// It writes the probe key. Each instance then reads its values again, and copies the probe's
/// revision into its status. Without the probe, an instance that has not seen the change yet would
/// look up to date.
///
/// An instance's status also vanishes if only its lease has expired, as after a pause of the store.
/// One that leaves with older values therefore gets some time to return.
struct ApplicationWait {
    private static let returnLimit: Duration = .seconds(15)

    let app: ApplicationKeys
    /// The last read.
    private(set) var state: Application
    /// The probe of the previous wait.
    private let previousProbe: Int64
    /// The revision of this wait's probe, once it is written.
    private var probe: Int64?
    /// The instances that have left before they were up to date, by ID.
    private var missing: [String: (name: String, until: ContinuousClock.Instant)] = [:]

    init(_ app: ApplicationKeys, _ state: Application) {
        self.app = app
        self.state = state
        previousProbe = state.probe
    }

    mutating func refresh(_ client: KVClient) async throws(KVClientError) {
        if probe == nil { probe = try await client.put(app.probe, []).header.revision }
        let earlier: Application = state
        state = try await app.read(client)
        for (id, instance) in earlier.instances where !isUpToDate(instance.status) {
            missing[id] = (instance.status.name, .now + Self.returnLimit)
        }
        missing = missing.filter { state.instances[$0.key] == nil }
    }

    private func isUpToDate(_ instance: Application.Instance) -> Bool {
        instance.state == .ready && instance.probe >= probe ?? .max
    }

    /// The instances that may still run older values, although they are not on record.
    var unchecked: [String] {
        Set(missing.values.map(\.name)).subtracting(state.statuses.map(\.name)).sorted()
    }

    private var awaited: [String] {
        unchecked.filter { name in missing.values.contains { $0.name == name && .now < $0.until } }
    }

    /// Nil while the change is open.
    var outcome: RolloutOutcome? {
        switch probe.flatMap(state.outcome(ofProbe:)) {
        case nil: nil
        case .applied: awaited.isEmpty ? .applied : nil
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

    /// Whether the instances are up to date only because the latest change was reverted.
    func isChangeReverted(_ client: KVClient) async throws -> Bool {
        guard let probe else { return false }
        return try await RevertCheck(state, client).isLatestChangeReverted(
            before: probe, since: previousProbe)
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
