import FoundationEssentials
import KVClient
import MartletSettings

/// Writes a guarded plan: in one transaction if the server accepts it, and otherwise in batches or not
/// at all.
///
/// A member's limits are settings that the API does not reveal, so the server decides: it rejects an
/// oversized transaction before it proposes any of it.
///
/// For a confirmed commit, it grants a lease that nobody renews, and sends each write with it. The
/// revert then needs no client, so it also happens if the change cuts the operator off.
struct ChangeWriter {
    /// The highest `--max-request-bytes` of kvserver, above which etcd warns too. A larger change is
    /// not even assembled, because it may not fit into memory.
    private static let largestRequestBytes: Int = 10 << 20

    var plan: ChangePlan
    var settings: WriteSettings
    let session: ChangeSession
    var committer: Committer
    var result: ChangeResult

    var store: any KeyStore { session.store }

    init(_ plan: ChangePlan, _ settings: WriteSettings, _ session: ChangeSession) {
        self.plan = plan
        self.settings = settings
        self.session = session
        committer = Committer(
            store: session.store, retryPause: plan.isRepeatable ? session.retryPause : nil)
        result = ChangeResult(isDryRun: settings.isDryRun)
        followRoute()
    }

    // MARK: - Writing

    mutating func write() async throws -> ChangeResult {
        let reason: String = settings.reason.isEmpty ? plan.reason : settings.reason
        try await ChangeScope.$reason.withValue(reason) {
            try await explainingFailure { writer in
                try await writer.grantLeases()
                switch writer.plan.route {
                case .direct: try await writer.writeOperations()
                case .staged(let rollout): try await writer.stage(rollout)
                case .promoted(let rollout): try await writer.promote(rollout)
                }
            }
        }
        if result.confirmation == nil, let unused = committer.lease {
            _ = try? await store.leaseRevoke(unused)
        }
        return result
    }

    private mutating func grantLeases() async throws {
        guard !plan.allOperations.isEmpty else { return }
        if let seconds = settings.confirmationSeconds {
            let granted = try await store.leaseGrant(ttlSeconds: seconds, id: 0)
            committer.lease = granted.id
            result.grantedConfirmation = .init(
                lease: granted.id, deadline: .now + .seconds(granted.ttl))
        }
        guard let seconds = plan.ttlSeconds else { return }
        let granted = try await store.leaseGrant(ttlSeconds: seconds, id: 0)
        result.grant = granted
        for index in plan.operations.indices { plan.operations[index].lease = granted.id }
    }

    /// - Parameter beforeBatches: prepares for a change that is not atomic.
    mutating func writeOperations(
        beforeBatches: (inout ChangeWriter) async throws -> Void = { _ in }
    ) async throws {
        guard plan.conditions.isEmpty else { return try await writeBranches() }
        guard plan.isLiteral || !plan.operations.isEmpty || !committer.ending.isEmpty else {
            return
        }
        var identity: Etcd.ChangeIdentity = ChangeScope.newIdentity()
        identity.after = plan.revertedRevision
        identity.reverts = plan.revertedRevision
        let response: Etcd.TxnResponse? = try await sendWhole { operations in
            try await ChangeScope.$identity.withValue(identity.ofLastWrite) {
                try await committer.commit(operations, isLast: true)
            }
        }
        if let response { return record(response, of: plan.operations) }
        try await beforeBatches(&self)
        if identity.reverts == 0 { identity = try await store.identityForBatches() }
        let batches = BatchWriter(
            committer: committer, identity: identity, console: session.console)
        let outcome: BatchWriter.Outcome = try await batches.write(plan.operations)
        result.revisionBeforeBatches = identity.after
        result.operations = outcome.written
        result.revision = outcome.revision
        try check(outcome.rejections, outcome.obstacle)
    }

    private mutating func writeBranches() async throws {
        let transaction = KVTransaction(
            if: plan.conditions, then: try plan.operations.map { try $0.request() },
            else: try plan.alternative.map { try $0.request() })
        let response = try await store.commit(transaction.request, revertedWith: committer.lease)
        record(response, of: response.succeeded ? plan.operations : plan.alternative)
    }

    private mutating func record(_ response: Etcd.TxnResponse, of operations: [KeyOperation]) {
        result.operations = operations
        if !result.isDryRun, response.header.revision > 0 {
            result.revision = response.header.revision
        }
        guard plan.isLiteral else { return }
        result.response = response
        result.response.responses = zip(operations, response.responses).map {
            $0.response(from: $1)
        }
    }

    /// Offers all operations to the server as one transaction.
    ///
    /// - Returns: nil if that is too large. Throws instead if batches are not allowed.
    private func sendWhole<Response>(_ send: ([KeyOperation]) async throws -> Response)
        async throws -> Response?
    {
        let operations: [KeyOperation] = plan.operations
        guard operations.count > 1, !plan.isLiteral else { return try await send(operations) }
        let bytes: Int = operations.reduce(0) { $0 + $1.byteCount }
        var limit: RequestLimit = .bytes
        if bytes <= Self.largestRequestBytes {
            do {
                return try await send(operations)
            } catch let error as KVClientError {
                guard let exceeded = error.exceededLimit else { throw error }
                limit = exceeded
            }
        }
        guard !settings.allowsBatches else { return nil }
        throw ChangeError(
            .tooLarge,
            "the change cannot be atomic, so nothing was written: "
                + "\(Words.count(operations.count, "key")) with \(bytes) bytes exceed "
                + "the server's \(limit.rawValue). Change fewer keys at a time, or raise that "
                + "limit. With --no-atomic, kvctl writes batches, between which readers see old "
                + "and new values together")
    }

    // MARK: - Rehearsing

    /// Throws if the server would reject the plan.
    ///
    /// - Returns: false if the user's permissions do not allow that check.
    mutating func rehearse() async throws -> Bool {
        var isChecked: Bool = true
        try await explainingFailure { writer in
            let committer: Committer = writer.committer
            if let whole = try await writer.sendWhole(committer.rehearse) {
                isChecked = try await committer.rehearse(writer.plan.alternative) && whole
            } else {
                isChecked = try await writer.rehearseLargestValues()
            }
        }
        return isChecked
    }

    /// Finds the values that the server would reject even on their own. Once one is accepted, all
    /// smaller ones would be too.
    private mutating func rehearseLargestValues() async throws -> Bool {
        var rejections: [BatchWriter.Rejection] = []
        var isChecked: Bool = true
        for put in plan.operations.filter(\.isPut).sorted(by: { $0.byteCount > $1.byteCount }) {
            do {
                isChecked = try await committer.rehearse([put])
                break
            } catch let error where BatchWriter.concernsOneKey(error) {
                rejections.append((put.key, error))
            }
        }
        guard !rejections.isEmpty else { return isChecked }
        let rejected: Set<Data> = Set(rejections.map(\.key))
        result.operations = plan.operations.filter { $0.isPut && !rejected.contains($0.key) }
        try check(rejections, nil)
        return isChecked
    }

    /// The result of a dry run.
    mutating func predict() async throws -> ChangeResult {
        if try await !rehearse(), !plan.isForOtherUser {
            session.console.note(
                "could not check that the server accepts the change and its size, because you may "
                    + "not read and write all of its keys")
        }
        result.operations = plan.operations
        guard plan.isLiteral else { return result }
        let reads = KVTransaction(
            if: plan.conditions, then: plan.operations.map(\.prediction),
            else: plan.alternative.map(\.prediction))
        let response = try await store.commit(reads.request, revertedWith: nil)
        record(response, of: response.succeeded ? plan.operations : plan.alternative)
        for put in result.operations where put.isPut { try await checkPreconditions(of: put) }
        return result
    }

    /// The server checks these only for a put that runs.
    private func checkPreconditions(of put: KeyOperation) async throws {
        if put.lease != 0, try await store.leaseTimeToLive(put.lease, keys: false).ttl < 0 {
            throw ChangeError("the lease of \(put.key.quoted) does not exist; grant a new one")
        }
        if put.keepsLease || !put.hasValue, try await store.range(.keys(put.keys)).kvs.isEmpty {
            throw ChangeError(
                "\(put.key.quoted) does not exist, so it has no value or lease to keep")
        }
    }

    // MARK: - Failures

    private func check(_ rejections: [BatchWriter.Rejection], _ obstacle: (any Error)?) throws {
        for (key, cause) in rejections {
            session.console.note("\(String(rawBytes: key)): \(cause)")
        }
        if let obstacle { throw obstacle }
        guard !rejections.isEmpty else { return }
        let cause = ChangeError("could not write \(Words.count(rejections.count, "key"))")
        throw IncompleteChange(result: result, cause: cause.adding(progress))
    }

    /// A promotion in batches has widened its rollout before the first one.
    private var hasLeftTraces: Bool {
        !result.operations.isEmpty || result.hasBatches && resumption != nil
    }

    /// What a failed change has written.
    private var progress: [String] {
        guard !result.isDryRun else { return [] }
        guard hasLeftTraces else { return ["  Nothing was written."] }
        return [
            "  \(result.operations.count) of \(plan.operations.count) keys are known to be written. "
                + (resumption ?? "Run this command again to finish.")
        ]
    }

    private func revokeUnusedLeases() async {
        guard !hasLeftTraces else { return }
        for lease in [result.grant?.id, committer.lease].compactMap(\.self) {
            _ = try? await store.leaseRevoke(lease)
        }
    }

    /// Adds to an error what is written, and how to find that out if it is unknown.
    private mutating func explainingFailure(_ body: (inout ChangeWriter) async throws -> Void)
        async throws
    {
        var cause: ChangeError
        do {
            return try await body(&self)
        } catch let error as KVClientError where error.kind == .outcomeUnknown {
            let first: String = plan.operations.first?.key.quoted ?? "KEY"
            cause = ChangeError(
                .outcomeUnknown(error, check: plan.check ?? "kvctl history \(first)"))
            if hasLeftTraces { cause = cause.adding(progress) }
        } catch let error as KVClientError {
            if error.isRequestRejected { await revokeUnusedLeases() }
            guard !plan.isLiteral, let first = plan.operations.first else { throw error }
            let others: Int = plan.operations.count - 1
            let more: String = others > 0 ? " and \(others) more in the same transaction" : ""
            cause =
                hasLeftTraces
                ? ChangeError("\(error)").adding(progress)
                : ChangeError("\(String(rawBytes: first.key))\(more): \(error)")
        } catch let error as ChangeError {
            await revokeUnusedLeases()
            guard error.kind == .conflict || result.hasBatches else { throw error }
            cause = error.adding(progress)
        }
        if plan.isLiteral { throw cause }
        throw IncompleteChange(result: result, cause: cause)
    }
}

extension ChangeError {
    fileprivate func adding(_ more: [String]) -> ChangeError {
        ChangeError(kind, lines: lines + more)
    }
}

extension Etcd.ChangeIdentity {
    /// The last write of an undo says so, which distinguishes it from an interrupted one.
    var ofLastWrite: Etcd.ChangeIdentity {
        var last: Etcd.ChangeIdentity = self
        last.finished = reverts > 0
        return last
    }
}

/// A server's limit on the size of a transaction, with the flag that sets it in kvserver and etcd.
private enum RequestLimit: String {
    case operations = "--max-txn-ops"
    case bytes = "--max-request-bytes"
}

extension KVClientError {
    fileprivate var exceededLimit: RequestLimit? {
        guard isRequestRejected else { return nil }
        if matches(.tooManyOperations) { return .operations }
        // gRPC rejects a message that is too large to be read at all.
        let isUnread: Bool = kind == .refused(.resourceExhausted)
        return isUnread || matches(.requestTooLarge) ? .bytes : nil
    }
}
