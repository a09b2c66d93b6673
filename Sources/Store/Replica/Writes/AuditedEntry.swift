import KVCore
import MartletRaftCore

/// A change that was made while authentication was enabled, and its author.
public struct AuditedEntry: Sendable {
    /// The maximum number of keys listed for one entry. Further keys are only counted.
    public static let maximumKeys = 100

    /// The entry's log index.
    public let index: LogIndex
    /// The store's revision after the entry.
    public let revision: Int64
    /// The request and its user.
    public let envelope: Envelope
    /// The first key that the entry put or deleted. It is separate because most entries change only
    /// one key, and so need no array.
    public let firstChange: KeyVersion?
    /// The other changed keys, up to `maximumKeys` in total.
    public let otherChanges: [KeyVersion]
    /// The total number of changed keys.
    public let changeCount: Int
}

extension NodeState {
    /// Records an entry's changes for the audit log.
    ///
    /// - Parameter number: The store's `changeCount` before the entry.
    mutating func audit(_ envelope: Envelope, _ result: ApplyResult, since number: Int) {
        let count = store.changeCount - number
        switch result.outcome {
        case .failure, .noop, .leaseGrant, .leaseCheckpoint, .leaseExpiryVoid, .memberAttributes,
            .clusterVersion, .memberReport, .historyExpired:
            return
        // These entries are audited only if they changed a key.
        case .put, .deleteRange, .largeDeletion, .txn, .leaseRevoke, .leaseExpiry:
            guard count > 0 else { return }
        case .compact, .configuration, .alarms, .resync, .auth, .will, .purged:
            guard !envelope.isInternal else { return }
        }
        let others: [KeyVersion] =
            count > 1 ? store.changes(from: number + 1, limit: AuditedEntry.maximumKeys - 1) : []
        audited.append(
            AuditedEntry(
                index: store.appliedIndex, revision: store.revision, envelope: envelope,
                firstChange: count > 0 ? store.change(number) : nil, otherChanges: others,
                changeCount: count))
    }
}
