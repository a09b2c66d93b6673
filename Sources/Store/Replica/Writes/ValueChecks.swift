import EtcdWire
import KVCore

/// What a replica needs to know about validation rules. The shell knows what a rule means, and
/// validates values off the event loop.
public struct ValueChecks: Sendable {
    let applies: @Sendable (_ key: ArraySlice<UInt8>) -> Bool
    let revision: @Sendable () -> Int64
    let isExtendedRule: @Sendable (_ text: ArraySlice<UInt8>) -> Bool

    /// Creates checks.
    ///
    /// - Parameters:
    ///   - applies: whether the values of a key need validation.
    ///   - revision: the newest rule that this goes by.
    ///   - isExtendedRule: whether a text is a rule that needs cluster version 6.
    public init(
        applies: @escaping @Sendable (_ key: ArraySlice<UInt8>) -> Bool,
        revision: @escaping @Sendable () -> Int64,
        isExtendedRule: @escaping @Sendable (_ text: ArraySlice<UInt8>) -> Bool = { _ in false }
    ) {
        (self.applies, self.revision, self.isExtendedRule) = (applies, revision, isExtendedRule)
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

    func appliesToValue(of request: TxnRequest) -> Bool {
        request.newValues.contains { applies($0.key) }
    }
}

extension TxnRequest {
    /// The puts of all branches. A value that stays was validated when it was written.
    fileprivate var newValues: [PutRequest] {
        var puts: [PutRequest] = []
        forEachWrite { write in
            if case .put(let put) = write, !put.ignoreValue { puts.append(put) }
        }
        return puts
    }
}

extension ClientRequest {
    /// The puts whose values `ReplicaEffect.validate` asks about.
    public var newValues: [PutRequest] {
        let transaction: TxnRequest? =
            if kind == .put {
                (try? PutRequest(decoding: body[...])).map { TxnRequest($0) }
            } else if kind == .txn {
                try? TxnRequest(decoding: body[...])
            } else {
                (try? LeaseTransaction(decoding: body[...]))?.transaction
            }
        return transaction?.newValues ?? []
    }

    /// The request to hand in again once its values have passed the rules of this revision.
    public func validated(byRules revision: Int64) -> ClientRequest {
        var request: ClientRequest = self
        request.extras += EntryExtras(checkedRules: revision).encode()
        request.isValidated = true
        return request
    }
}

extension RequestFailure {
    /// The failure for a value that breaks its rule. The error may quote the value; logs do not.
    public init(_ error: EtcdError, rejecting put: PutRequest) {
        self.init(error)
        redactedMessage =
            "martlet: \(String(decoding: put.key, as: UTF8.self)): validation rejected the value"
    }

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
        isRevalidation = true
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
