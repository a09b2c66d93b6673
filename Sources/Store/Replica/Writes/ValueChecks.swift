import EtcdWire
import KVCore

/// How values are checked before they are written, where the cluster has rules for them. The shell knows what
/// a rule means.
public struct ValueChecks: Sendable {
    let fault: @Sendable (_ value: ArraySlice<UInt8>, _ key: ArraySlice<UInt8>) -> EtcdError?
    let revision: @Sendable () -> Int64
    let isExtendedRule: @Sendable (_ text: ArraySlice<UInt8>) -> Bool

    /// Creates checks.
    ///
    /// - Parameters:
    ///   - fault: why a value may not be written under a key; nil if it may.
    ///   - revision: the newest rule that this goes by.
    ///   - isExtendedRule: whether a text is a rule that needs cluster version 6.
    public init(
        fault:
            @escaping @Sendable (_ value: ArraySlice<UInt8>, _ key: ArraySlice<UInt8>) ->
            EtcdError?,
        revision: @escaping @Sendable () -> Int64,
        isExtendedRule: @escaping @Sendable (_ text: ArraySlice<UInt8>) -> Bool = { _ in false }
    ) {
        (self.fault, self.revision, self.isExtendedRule) = (fault, revision, isExtendedRule)
    }

    /// Whether a request stores a rule that needs cluster version 6, in any branch.
    func storesExtendedRule(_ request: TxnRequest) -> Bool {
        var isFound = false
        request.forEachWrite { write in
            guard case .put(let put) = write, put.key.starts(with: ReservedKeys.rules) else {
                return
            }
            isFound = isFound || isExtendedRule(put.value)
        }
        return isFound
    }

    /// Why a request may not be carried out; nil if it may. Each put counts, whichever branch runs.
    public func failure(of request: TxnRequest) -> RequestFailure? {
        do throws(RequestFailure) {
            try request.forEachWrite { write throws(RequestFailure) in
                // A value that stays was checked when it came.
                guard case .put(let put) = write, !put.ignoreValue else { return }
                guard let fault = fault(put.value, put.key) else { return }
                var failure: RequestFailure = RequestFailure(fault)
                failure.redactedMessage =
                    "martlet: \(String(decoding: put.key, as: UTF8.self)): validation rejected the value"
                throw failure
            }
            return nil
        } catch {
            return error
        }
    }
}

extension RequestFailure {
    /// The request waits briefly for the cluster version before it fails with this.
    static let extendedRule = RequestFailure(
        .notCapable,
        detail: """
            this rule needs cluster version 6, and a member runs an older release or is unreachable; \
            upgrade all members
            """)
}

extension Store {
    /// Whether a put has to be checked: there are rules, or it changes what the cluster goes by.
    @inline(__always)
    func needsCheck(_ put: PutRequest) -> Bool { hasValueRules || put.key.isReservedKey }

    /// The same for a transaction.
    func needsCheck(_ txn: TxnRequest) -> Bool {
        hasValueRules || txn.success.contains(where: \.putsReservedKey)
            || txn.failure.contains(where: \.putsReservedKey)
    }
}

extension ClientRequest {
    /// The request that became an entry, to be validated again; nil if the entry has no values.
    init?(revalidating envelope: Envelope, id: RequestID) {
        let kind: ClientRequest.Kind
        switch envelope.kind {
        case .put: kind = .put
        case .txn: kind = .txn
        case .provisional: kind = .memory(.provisional)
        case .will: kind = .memory(.will)
        case .deleteRange, .compact, .leaseGrant, .leaseRevoke, .leaseCheckpoint, .leaseExpiry,
            .memberAttributes, .memberReport, .alarm, .auth, .noop, .configuration, .clusterVersion,
            .forget, .purge:
            return nil
        }
        var extras = EntryExtras(decoding: envelope.extras)
        extras.checkedRules = 0
        // A caller with an invalid token has no name either, but must be told to log in again.
        let isAnonymous: Bool = envelope.user.isEmpty && envelope.authRevision == 0
        self.init(
            id: id, kind: kind, body: [UInt8](envelope.body),
            principal: isAnonymous
                ? nil : Principal(name: [UInt8](envelope.user), provenAt: envelope.authRevision),
            extras: extras.encode(), timeoutMicroseconds: nil)
    }
}

extension RequestOperation {
    fileprivate var putsReservedKey: Bool {
        switch self {
        case .put(let put): put.key.isReservedKey
        case .txn(let txn):
            txn.success.contains(where: \.putsReservedKey)
                || txn.failure.contains(where: \.putsReservedKey)
        case .empty, .range, .deleteRange: false
        }
    }
}
