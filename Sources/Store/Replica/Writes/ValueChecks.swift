import EtcdWire
import KVCore

/// The queries that a replica needs for validation rules. The shell interprets the rules, and
/// validates values off the event loop.
public struct ValueChecks: Sendable {
    let applies: @Sendable (_ key: ArraySlice<UInt8>) -> Bool
    let revision: @Sendable () -> Int64

    /// Creates the checks from the shell's callbacks.
    ///
    /// - Parameters:
    ///   - applies: Whether the values of a key need validation.
    ///   - revision: The revision of the rules that the shell has loaded.
    public init(
        applies: @escaping @Sendable (_ key: ArraySlice<UInt8>) -> Bool,
        revision: @escaping @Sendable () -> Int64
    ) {
        self.applies = applies
        self.revision = revision
    }

    func appliesToValue(of request: TxnRequest) -> Bool {
        request.newValues.contains { applies($0.key) }
    }
}

extension TxnRequest {
    /// The puts of all branches that have a new value. With `ignoreValue`, the existing value was
    /// validated when it was written.
    fileprivate var newValues: [PutRequest] {
        var puts: [PutRequest] = []
        forEachWrite { write in
            if case .put(let put) = write, !put.ignoreValue { puts.append(put) }
        }
        return puts
    }
}

extension ClientRequest {
    /// The puts whose values `ReplicaEffect.validate` must validate.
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

    /// Returns the request to resubmit once its values have passed the rules of this revision.
    public func validated(byRules revision: Int64) -> ClientRequest {
        var request: ClientRequest = self
        request.extras += EntryExtras(ruleRevision: revision).encode()
        request.isValidated = true
        return request
    }
}

extension RequestFailure {
    /// Creates the failure for a value that violates its rule. The error may quote the value, but
    /// logs do not.
    public init(_ error: EtcdError, rejecting put: PutRequest) {
        self.init(error)
        redactedMessage =
            "martlet: \(String(decoding: put.key, as: UTF8.self)): validation rejected the value"
    }
}

extension Store {
    /// Whether a put may need validation: there are validation rules, or it writes a reserved key.
    @inline(__always)
    func needsValidation(_ put: PutRequest) -> Bool { hasValidationRules || put.key.isReservedKey }

    /// Whether any put of a transaction may need validation.
    func needsValidation(_ txn: TxnRequest) -> Bool {
        hasValidationRules || txn.success.contains(where: \.putsReservedKey)
            || txn.failure.contains(where: \.putsReservedKey)
    }
}

extension ClientRequest {
    /// Rebuilds the request of an entry for revalidation, or returns nil if the entry has no
    /// values.
    init?(revalidating envelope: Envelope, id: RequestID) {
        let kind: ClientRequest.Kind
        switch envelope.kind {
        case .put: kind = .put
        case .txn: kind = .txn
        case .confirmedCommit: kind = .extensionRequest(.confirmedCommit)
        case .will: kind = .extensionRequest(.will)
        case .deleteRange, .compact, .leaseGrant, .leaseRevoke, .leaseCheckpoint, .leaseExpiry,
            .memberAttributes, .memberReport, .alarm, .auth, .noop, .configuration, .clusterVersion,
            .historyExpiry, .purge:
            return nil
        }
        var extras = EntryExtras(decoding: envelope.extras)
        extras.ruleRevision = 0
        // A caller with an invalid token has no name either, but must get the error that makes it
        // log in again.
        let isAnonymous: Bool = envelope.user.isEmpty && envelope.authRevision == 0
        self.init(
            id: id, kind: kind, body: [UInt8](envelope.body),
            principal: isAnonymous
                ? nil
                : Principal(name: [UInt8](envelope.user), authRevision: envelope.authRevision),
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
