/// What the instances of one application share in the store for their rolling changes.
struct Application: Sendable {
    /// An instance's status, on its lease. In the state `updating`, it is one of the slots.
    struct Instance: Codable, Equatable, Sendable {
        enum State: String, Codable, Sendable {
            case starting, ready, unready, waiting, updating, stopped
        }

        var name: String
        var state: State
        /// Whether it is ready and registered.
        var available: Bool
        /// The revision at which the running values last changed.
        var revision: Int64
        /// The revision of the probe that this status answers.
        var probe: Int64
        /// The failure that applies to its newest values.
        var reason: String?
    }

    /// The record that stops a change. It has no lease.
    struct Failure: Codable, Equatable, Sendable {
        var instance: String
        var reason: String
        /// A revision that had the failed values.
        var revision: Int64
        /// A revision that had the last good values, or 0.
        var goodRevision: Int64

        var summary: String { "\(instance): \(reason)" }
    }

    /// One transaction of an instance. It requires that the instance's status and the failure are
    /// still as in `basis`, so a delayed copy cannot undo a later one.
    struct Write: Sendable {
        let basis: Application
        let status: Instance
        /// Takes a slot, which requires that no key was written since `basis`.
        var isClaim: Bool = false
        /// The failure to leave in the store.
        var failure: Failure?
        var removedTurns: [String] = []
    }

    var revision: Int64 = 0
    /// By the random ID of the instance's process, with the revision of the last write.
    var instances: [String: (status: Instance, written: Int64)] = [:]
    /// A permanent key for each slot. One without its instance shows that the slot was lost.
    var turns: [String: Int64] = [:]
    var failure: Failure?
    var failureWritten: Int64 = 0
    /// Writing the probe makes every instance read its values again, and confirm that.
    var probe: Int64 = 0
    var retry: Int64 = 0

    var statuses: [Instance] { instances.values.map(\.status).sorted { $0.name < $1.name } }

    var lostTurns: [String: Int64] { turns.filter { instances[$0.key] == nil } }

    /// Why the change has stopped.
    var obstacle: String? {
        // The failure stays in the store while its fix is spreading.
        guard instances.isEmpty || statuses.contains(where: { $0.reason != nil }) else {
            return nil
        }
        return failure?.summary
            ?? statuses.first { $0.state == .stopped }.map { "\($0.name): \($0.reason ?? "")" }
    }

    /// The outcome of the changes before a probe; nil while it is open.
    func outcome(ofProbe probe: Int64) -> RolloutWait.Outcome? {
        let answers: [Instance] = statuses.filter { $0.probe >= probe }
        if answers.contains(where: { $0.state == .stopped }) { return .failed }
        guard answers.count(where: { $0.state == .ready }) == instances.count else { return nil }
        // An instance that the failure no longer applies to is about to remove it.
        guard failure == nil else { return answers.allSatisfy { $0.reason != nil } ? .failed : nil }
        return answers.isEmpty ? nil : .applied
    }
}
