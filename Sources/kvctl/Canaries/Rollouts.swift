import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Reads rollouts together with the statuses of their subscribers.
struct Rollouts {
    /// All rollouts and subscriber statuses.
    struct State {
        private(set) var entries: [StoredRollout]
        private(set) var reports: [SubscriberStatus]
        let records: ReaderRecords

        init(_ records: ReaderRecords) {
            self.records = records
            entries = records.rollouts
            reports = records.statuses.map(\.status).sorted {
                ($0.subscriber.name, $0.label) < ($1.subscriber.name, $1.label)
            }
        }

        /// The rollouts and statuses that overlap a prefix.
        func overlapping(_ prefix: [UInt8]) -> State {
            func meets(_ other: [UInt8]) -> Bool {
                other.starts(with: prefix) || prefix.starts(with: other)
            }
            var part: State = self
            part.entries = entries.filter { $0.overlaps(prefix) }
            part.reports = reports.filter { meets($0.range.rawBytes) }
            return part
        }

        /// Finds the rollout of a key or prefix argument.
        func find(_ text: String) throws(CommandFailure) -> StoredRollout {
            let prefix = DirectoryPrefix(text.rawBytes).bytes
            // These two overlap, so at most one of them has a rollout.
            let names: [[UInt8]] = [prefix, text.rawBytes]
            guard let entry = entries.first(where: { names.contains($0.rollout.prefix) }) else {
                let others = entries.map { String(rawBytes: $0.rollout.prefix) }
                throw CommandFailure(
                    "\(String(rawBytes: prefix)) has no canary rollout; "
                        + (others.isEmpty
                            ? "start one with kvctl rollout start, or see who runs its values with "
                                + "kvctl readers \(text.shellQuoted)"
                            : "rollouts are in progress for \(others.joined(separator: ", "))"))
            }
            return entry
        }
    }

    static let ranges: [KeyRange] = [ReaderRecords.rolloutRange, ReaderRecords.statusRange]

    let store: any KeyStore
    /// For the applications and leases of the subscribers.
    let client: KVClient

    init(_ client: KVClient, store: (any KeyStore)? = nil) {
        self.client = client
        self.store = store ?? client
    }

    static func target(_ text: String) throws(CommandFailure) -> RolloutTarget {
        do throws(Subscriber.Fault) {
            return try RolloutTarget(text)
        } catch {
            throw .usage("--to: \(error)")
        }
    }

    func state() async throws -> State {
        State(try await ReaderRecords(of: Self.ranges, in: store))
    }

    /// Warns if no running subscriber receives a rollout's values, so that it tests nothing.
    func warnIfUnmatched(_ rollout: Rollout, _ console: any ChangeConsole) async {
        // The rollout is in effect; a failed read must not report it as failed.
        guard let reports = try? await state().overlapping(rollout.prefix).reports,
            !reports.contains(where: { rollout.target.includes($0.subscriber, salt: rollout.salt) })
        else { return }
        let count = Set(reports.map(\.subscriber.name)).count
        let prefix = String(rawBytes: rollout.prefix).shellQuoted
        console.note(
            "warning: \(rollout.target) matches no subscriber; "
                + (count == 0
                    ? "none is running for \(prefix). Start one with kvctl run or watch --as NAME, "
                        + "or look for a missing permission in its log"
                    : "kvctl rollout status \(prefix) lists the \(count) running, and kvctl rollout "
                        + "widen selects more"))
    }
}
