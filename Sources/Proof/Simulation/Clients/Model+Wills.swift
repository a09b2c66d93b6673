import EtcdMessages
import EtcdWire
import Foundation
import KVCore

/// A deliberately simple model of last wills and confirmed commits.
struct WillModel {
    /// An unconfirmed change, which is reverted when its lease ends.
    struct UnconfirmedWrite {
        /// The version that the change wrote.
        var made: Model.Version
        var before: Model.Version?
        /// Whether the key had been changed again by the time of a restore.
        var isOvertaken = false
    }
    struct Will {
        var changes: [UnconfirmedWrite] = []
        var transaction: Etcdserverpb_TxnRequest?
        var transactionBytes: UInt64 = 0
    }

    fileprivate(set) var wills: [Int64: Will] = [:]
    /// The maximum number of unconfirmed changes per lease.
    var limit = Int.max

    /// The bytes that last wills and unconfirmed changes count towards the quota.
    var storedBytes: UInt64 {
        wills.values.reduce(0) { sum, will in
            will.changes.reduce(sum + will.transactionBytes) {
                $0 + Model.versionBytes + UInt64($1.made.key.count + ($1.before?.value.count ?? 0))
            }
        }
    }
}

extension Model {
    /// Returns the permissions needed for the writes that happen when a lease ends.
    func needs(will lease: Int64) -> [Need] {
        guard let will = wills.wills[lease] else { return [] }
        return will.changes.map { .keys(.write, $0.made.key, []) }
            + (will.transaction.map(needs) ?? [])
    }

    mutating func applyConfirmedCommit(_ request: Martletpb_ProvisionalRequest) -> Outcome {
        guard clusterVersion >= ClusterVersionRecord.versionWithChangeHistory else {
            return .failed(.notCapable)
        }
        guard leases[request.lease] != nil else { return .failed(.leaseNotFound) }
        // The error names the lowest key that already has an unconfirmed change, under any lease.
        let waiting = wills.wills.flatMap { lease, will in will.changes.map { ($0.made.key, lease) }
        }
        .sorted { $0.0.lexicographicallyPrecedes($1.0) }
        if let (key, lease) = waiting.first(where: { request.txn.mayWrite($0.0) }) {
            return .failed(.unconfirmedChangeExists(key: key, lease: lease))
        }
        let waitingHere = wills.wills[request.lease]?.changes.count ?? 0
        guard waitingHere + namedKeys(request.txn) <= wills.limit else {
            return .failed(.tooManyChanges(limit: wills.limit))
        }
        let replaced = replacedBytes(request.txn)
        guard replaced == 0 || fitsQuota(for: replaced) else { return .failed(.noSpace) }
        let before = revision
        switch transact(request.txn) {
        case .failure(let error): return .failed(error)
        case .success(let response):
            var will = wills.wills[request.lease] ?? WillModel.Will()
            if revision > before {
                will.changes += changes(at: revision).map {
                    WillModel.UnconfirmedWrite(made: $0.version, before: $0.previous)
                }
            }
            if !will.changes.isEmpty || will.transaction != nil {
                wills.wills[request.lease] = will
            }
            return .txn(response)
        }
    }

    /// Returns the bytes needed to save every value that either branch may replace.
    private func replacedBytes(_ request: Etcdserverpb_TxnRequest) -> UInt64 {
        func bytes(_ key: Data, _ end: Data) -> UInt64 {
            values([UInt8](key), [UInt8](end), at: revision).reduce(0) {
                $0 + Self.versionBytes + UInt64($1.key.count + $1.value.count)
            }
        }
        return (request.success + request.failure).reduce(0) { sum, operation in
            switch operation.request {
            case .requestPut(let put): sum + bytes(put.key, Data())
            case .requestDeleteRange(let deletion): sum + bytes(deletion.key, deletion.rangeEnd)
            case .requestTxn(let nested): sum + replacedBytes(nested)
            case .requestRange, nil: sum
            }
        }
    }

    /// Returns the number of keys that either branch writes. A range contributes its current keys.
    private func namedKeys(_ request: Etcdserverpb_TxnRequest) -> Int {
        (request.success + request.failure).reduce(0) { sum, operation in
            switch operation.request {
            case .requestPut: return sum + 1
            case .requestDeleteRange(let deletion) where deletion.rangeEnd.isEmpty: return sum + 1
            case .requestDeleteRange(let deletion):
                return sum
                    + values(Array(deletion.key), Array(deletion.rangeEnd), at: revision).count
            case .requestTxn(let nested): return sum + namedKeys(nested)
            case .requestRange, nil: return sum
            }
        }
    }

    mutating func applyWill(_ request: Martletpb_WillRequest) -> Outcome {
        guard clusterVersion >= ClusterVersionRecord.versionWithChangeHistory else {
            return .failed(.notCapable)
        }
        guard leases[request.lease] != nil else { return .failed(.leaseNotFound) }
        guard request.hasTxn else {
            guard wills.wills.removeValue(forKey: request.lease) != nil else {
                return .failed(.willNotFound)
            }
            return .will
        }
        let bytes = UInt64((try? request.txn.serializedData().count) ?? 0)
        guard fitsQuota(for: bytes) else { return .failed(.noSpace) }
        wills.wills[request.lease, default: WillModel.Will()].transaction = request.txn
        wills.wills[request.lease]!.transactionBytes = bytes
        return .will
    }

    /// Reverts the unconfirmed changes of an ended lease, then runs its last will.
    mutating func executeWill(of lease: Int64) {
        guard let will = wills.wills.removeValue(forKey: lease) else { return }
        for change in will.changes where isUntouched(change) {
            let key = change.made.key
            if let before = change.before, before.lease == 0 || leases[before.lease] != nil {
                _ = put(
                    Etcdserverpb_PutRequest.with {
                        $0.key = Data(key)
                        $0.value = Data(before.value)
                        $0.lease = before.lease
                    })
            } else if let present = value(key, at: revision) {
                delete([present])
            }
        }
        finish()
        if let transaction = will.transaction { _ = transact(transaction) }
    }

    /// Marks the unconfirmed changes that were overwritten, before a restore discards the history.
    mutating func noteOvertakenChanges() {
        for (lease, will) in wills.wills {
            for (index, change) in will.changes.enumerated() where !isUntouched(change) {
                wills.wills[lease]!.changes[index].isOvertaken = true
            }
        }
    }

    /// Whether the key has not changed since, except through the end of a lease.
    private func isUntouched(_ change: WillModel.UnconfirmedWrite) -> Bool {
        !change.isOvertaken
            && versions(of: change.made.key).allSatisfy {
                $0.mod <= change.made.mod || leaseEnds.contains($0.mod)
            }
    }
}

extension Envelope {
    /// The transaction in the entry, which may be a confirmed commit or a last will.
    var transaction: Etcdserverpb_TxnRequest? {
        get throws {
            let body = Data(body)
            switch kind {
            case .txn: return try Etcdserverpb_TxnRequest(serializedBytes: body)
            case .confirmedCommit:
                return try Martletpb_ProvisionalRequest(serializedBytes: body).txn
            case .will: return try Martletpb_WillRequest(serializedBytes: body).txn
            default: return nil
            }
        }
    }
}

extension Etcdserverpb_TxnRequest {
    /// Whether either branch puts or deletes a key.
    fileprivate func mayWrite(_ key: [UInt8]) -> Bool {
        (success + failure).contains { operation in
            switch operation.request {
            case .requestPut(let put): Array(put.key) == key
            case .requestDeleteRange(let deletion):
                Model.contains(key, from: Array(deletion.key), to: Array(deletion.rangeEnd))
            case .requestTxn(let nested): nested.mayWrite(key)
            case .requestRange, nil: false
            }
        }
    }
}
