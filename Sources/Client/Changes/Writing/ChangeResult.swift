import KVClient

/// What a plan has written, or in a dry run would write.
package struct ChangeResult: Sendable {
    /// The cluster reverts the change when this lease ends, unless `kvctl confirm` has cancelled that.
    package struct Confirmation: Sendable {
        package let lease: Int64
        /// A leader change can extend it.
        package let deadline: ContinuousClock.Instant
    }

    package let isDryRun: Bool
    /// The operations that have run.
    package internal(set) var operations: [KeyOperation] = []
    /// For a literal plan, the response to its transaction.
    package internal(set) var response: Etcd.TxnResponse = Etcd.TxnResponse()
    /// The last revision that is known to be written.
    package internal(set) var revision: Int64?
    /// A revision before the first batch; nil for one transaction.
    package internal(set) var revisionBeforeBatches: Int64?
    /// The lease of a plan that expires.
    package internal(set) var grant: Etcd.LeaseGrantResponse?
    var grantedConfirmation: Confirmation?

    package var hasBatches: Bool { revisionBeforeBatches != nil }

    /// The operations that have changed a key.
    package var writes: [KeyOperation] {
        guard !response.responses.isEmpty else { return operations }
        return zip(operations, response.responses).filter {
            $0.isPut || $1.responseDeleteRange.deleted > 0
        }.map(\.0)
    }

    /// Nil if there is nothing to confirm.
    package var confirmation: Confirmation? { writes.isEmpty ? nil : grantedConfirmation }
}
