import EtcdWire

@testable import KVCore

/// Encodes the request of a confirmed commit or a last will.
func leaseTransaction(_ lease: Int64, _ txn: TxnRequest?) -> [UInt8] {
    var body: [UInt8] = []
    WireWriter.appendInt64(1, lease, to: &body)
    if let txn {
        var bytes: [UInt8] = []
        txn.encode(into: &bytes)
        WireWriter.appendPresentBytes(2, bytes[...], to: &body)
    }
    return body
}

extension Member {
    /// Returns a member at the cluster version that supports the change history.
    static func withChangeHistory(_ limits: StoreLimits = StoreLimits()) -> Member {
        let member = Member(limits: limits)
        let rules = ClusterVersionRecord(
            clusterVersion: ClusterVersionRecord.versionWithChangeHistory,
            quotaBytes: limits.quotaBytes)
        member.apply(.clusterVersion, rules.encode())
        return member
    }

    /// Applies a client's request with a timestamp. A reason makes it a manual change.
    @discardableResult
    func applyRequest(
        _ kind: EntryKind, _ body: [UInt8], at time: UInt64 = 1, because reason: String? = nil
    ) -> ApplyResult {
        let extras = EntryExtras(
            reason: reason.map { Array($0.utf8) }, address: Array("10.0.0.1".utf8))
        return apply(
            Envelope.encode(
                kind: kind, origin: Origin(member: 1, boot: 1, sequence: index + 1), time: time,
                extras: extras.encode()[...], body: body[...]))
    }

    @discardableResult
    func put(_ key: String, _ value: String, at time: UInt64 = 1, because reason: String)
        -> ApplyResult
    {
        applyRequest(.put, encoded(putRequest(key, value).encode), at: time, because: reason)
    }

    func confirmedCommit(_ lease: Int64, _ operations: RequestOperation...) -> ApplyResult {
        applyRequest(
            .confirmedCommit, leaseTransaction(lease, txnRequest(then: operations)), because: "try")
    }

    func will(_ lease: Int64, _ txn: TxnRequest?) -> ApplyResult {
        applyRequest(.will, leaseTransaction(lease, txn))
    }

    func changeRecords(_ key: String, end: String = "") throws -> [ChangeRecord] {
        var request = HistoryRequest()
        (request.key, request.rangeEnd) = (key.raw, end.raw)
        return try store.changeRecords(request, limit: .max, maximumBytes: .max).changes
    }

    func value(_ key: String) throws -> String? {
        try range(rangeRequest(key)).first?.value
    }
}
