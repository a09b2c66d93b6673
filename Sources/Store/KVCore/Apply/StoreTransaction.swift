import EtcdWire

extension Store {
    /// Applies a transaction: compares, checks, then operations, all in one revision.
    mutating func applyTxn(
        _ request: TxnRequest, _ permissions: EffectivePermissions?, _ bounds: RangeBounds
    ) throws(EtcdError) -> TxnOutcome {
        try RequestValidation.checkApplied(request)
        if let permissions { try permissions.check(request, in: leasedKeys.reader) }
        if let permissions, appliesIndirectPermissions { try checkIndirect(request, permissions) }
        return try runTxn(request, readingAs: permissions, bounds)
    }

    /// Runs a transaction that is valid and authorized.
    mutating func runTxn(
        _ request: TxnRequest, readingAs permissions: EffectivePermissions?, _ bounds: RangeBounds
    )
        throws(EtcdError)
        -> TxnOutcome
    {
        var path: [Bool] = []
        chooseBranches(request, &path)
        var check = path[...]
        var bytes: UInt64 = 0
        try checkBranch(request, &check, &bytes)
        if bytes > 0 { try checkQuota(adding: bytes) }
        var run = path[...]
        var budget = ResponseBudget(bounds)
        let outcome = run.isEmpty ? nil : execute(request, &run, permissions, &budget)
        finishRevision()
        guard let outcome else { preconditionFailure("the branch path is empty") }
        return outcome
    }

    /// Executes a read-only transaction against the current state. The caller must have checked
    /// `isReadOnly`.
    public func read(
        _ request: TxnRequest, maximumOperations: Int, within bounds: RangeBounds = .unbounded,
        by principal: Principal? = nil
    ) throws(EtcdError) -> TxnOutcome {
        try RequestValidation.check(request, maximumOperations: maximumOperations)
        return try read(request, succeeded: allHold(request.compare), bounds, principal)
    }

    /// Defers a read-only transaction whose comparisons cover more keys than `bounds` allow;
    /// returns nil for any other. Both branches are prepared, and another thread evaluates the
    /// comparisons.
    public mutating func readLater(
        _ request: TxnRequest, header: ResponseHeader, maximumOperations: Int,
        within bounds: RangeBounds, by principal: Principal?
    ) throws(EtcdError) -> LargeResponse? {
        guard keyCount(of: request.compare) > bounds.visits else { return nil }
        try RequestValidation.check(request, maximumOperations: maximumOperations)
        func branch(_ succeeded: Bool) -> Result<LargeResponse, EtcdError> {
            do throws(EtcdError) {
                let outcome = try read(request, succeeded: succeeded, bounds, principal)
                return .success(LargeResponse(outcome, header: header))
            } catch {
                return .failure(error)
            }
        }
        let success = branch(true)
        let failure = branch(false)
        let reader = RangeReader(
            tree: tree.takeView(), revision: revision, compactedRevision: compactedRevision)
        return LargeResponse(success: success, failure: failure) {
            request.compare.allSatisfy { Store.holds($0, in: reader) }
        }
    }

    private func read(
        _ request: TxnRequest, succeeded: Bool, _ bounds: RangeBounds, _ principal: Principal?
    ) throws(EtcdError) -> TxnOutcome {
        let permissions = isAuthEnabled ? try self.permissions(of: principal) : nil
        var budget = ResponseBudget(bounds)
        var responses: [OperationOutcome] = []
        for operation in succeeded ? request.success : request.failure {
            switch operation {
            case .range(let range):
                try checkTxnRange(range)
                responses.append(rangeInside(range, permissions, &budget))
            case .empty, .put, .deleteRange, .txn:
                preconditionFailure("a read-only transaction has an operation other than a range")
            }
        }
        return TxnOutcome(succeeded: succeeded, responses: responses, isLarge: budget.isExceeded)
    }

    // MARK: Comparisons

    /// Chooses all branches before any operation runs. Appends this transaction's result to `path`,
    /// followed by those of the nested transactions in the chosen branch.
    private func chooseBranches(_ request: TxnRequest, _ path: inout [Bool]) {
        let succeeded = allHold(request.compare)
        path.append(succeeded)
        for operation in succeeded ? request.success : request.failure {
            if case .txn(let nested) = operation { chooseBranches(nested, &path) }
        }
    }

    private func allHold(_ compares: [Compare]) -> Bool {
        for compare in compares where !Store.holds(compare, in: reader) { return false }
        return true
    }

    /// Returns whether a comparison holds for its key, or for every key of its range.
    private static func holds(_ compare: Compare, in reader: RangeReader) -> Bool {
        let range = KeyRange(key: compare.key, rangeEnd: compare.rangeEnd)
        var found = false
        var result = true
        reader.visit(range, at: .max) { version in
            found = true
            result = Store.holds(compare, version)
            return result
        }
        if found { return result }
        // For a missing key, value comparisons are false and all numbers are 0.
        return compare.target == .value ? false : Store.holds(compare, nil)
    }

    private static func holds(_ compare: Compare, _ version: VersionStorage?) -> Bool {
        let order: Int
        switch compare.target {
        case .version: order = sign(version?.version, compare.number(.version))
        case .create: order = sign(version?.createRevision, compare.number(.create))
        case .mod: order = sign(version?.modRevision, compare.number(.mod))
        case .lease: order = sign(version?.lease, compare.number(.lease))
        case .value:
            var operand: ArraySlice<UInt8> = []
            if case .value(let bytes) = compare.operand { operand = bytes }
            order = operand.withUnsafeBytes { operand in
                version?.withValue { compareBytes($0, operand) } ?? 0
            }
        case .unrecognized: order = 0
        }
        switch compare.result {
        case .equal: return order == 0
        case .notEqual: return order != 0
        case .greater: return order > 0
        case .less: return order < 0
        case .unrecognized: return true
        }
    }

    private static func sign(_ left: Int64?, _ right: Int64) -> Int {
        let left = left ?? 0
        if left == right { return 0 }
        return left < right ? -1 : 1
    }

    // MARK: Checks

    /// Checks the chosen operations against the state before the transaction, and sums the quota
    /// that their puts need.
    private func checkBranch(
        _ request: TxnRequest, _ path: inout ArraySlice<Bool>, _ bytes: inout UInt64
    ) throws(EtcdError) {
        let succeeded = path.removeFirst()
        for operation in succeeded ? request.success : request.failure {
            switch operation {
            case .range(let range): try checkTxnRange(range)
            case .put(let put):
                let old = try versionReused(by: put)
                if put.lease != 0 && leases[put.lease] == nil { throw .leaseNotFound }
                bytes += cost(of: put, keeping: old)
            case .deleteRange, .empty: break
            case .txn(let nested): try checkBranch(nested, &path, &bytes)
            }
        }
    }

    private func checkTxnRange(_ request: RangeRequest) throws(EtcdError) {
        guard request.revision != 0 else { return }
        guard request.revision <= revision else { throw .futureRevision }
        guard request.revision >= compactedRevision else { throw .compacted }
    }

    // MARK: Execution

    private mutating func execute(
        _ request: TxnRequest, _ path: inout ArraySlice<Bool>, _ permissions: EffectivePermissions?,
        _ budget: inout ResponseBudget
    ) -> TxnOutcome {
        let succeeded = path.removeFirst()
        let operations = succeeded ? request.success : request.failure
        var responses: [OperationOutcome] = []
        responses.reserveCapacity(operations.count)
        for operation in operations {
            switch operation {
            case .range(let range): responses.append(rangeInside(range, permissions, &budget))
            case .put(let request):
                let outcome = put(request)
                if let previous = outcome.previous { budget.take(previous.storage) }
                responses.append(.put(outcome))
            case .deleteRange(let request):
                let changes = pendingChanges
                responses.append(
                    deleteRange(request, &budget).map { .deleteRange($0) }
                        ?? .deferred(
                            LargeRange(request, revision: revision, includedChanges: changes)))
            case .txn(let nested):
                responses.append(.txn(execute(nested, &path, permissions, &budget)))
            case .empty: preconditionFailure("an empty operation passed request validation")
            }
        }
        return TxnOutcome(succeeded: succeeded, responses: responses, isLarge: budget.isExceeded)
    }

    /// Executes a range inside a transaction, where it sees the transaction's earlier writes.
    private func rangeInside(
        _ request: RangeRequest, _ permissions: EffectivePermissions?,
        _ budget: inout ResponseBudget
    )
        -> OperationOutcome
    {
        let filter = ReservedKeyFilter(permissions, request.keys)
        let reader = RangeReader(
            tree: tree.reader, revision: visibleRevision, compactedRevision: compactedRevision)
        do throws(EtcdError) {
            if let outcome = try range(request, on: reader, within: budget.remaining, filter) {
                budget.take(outcome)
                return .range(outcome)
            }
        } catch {
            preconditionFailure("a range failed after it had been checked: \(error)")
        }
        budget.exhaust()
        let isPast = request.revision > 0
        return .deferred(
            LargeRange(
                request, revision: isPast ? request.revision : revision,
                includedChanges: isPast ? 0 : pendingChanges,
                header: ResponseHeader(revision: visibleRevision), filter))
    }
}

extension TxnRequest {
    /// Whether the transaction has only ranges, and so needs no log entry.
    public var isReadOnly: Bool {
        success.allSatisfy(\.isRange) && failure.allSatisfy(\.isRange)
    }

    /// Whether the member may serve the transaction from its local state: all operations are
    /// serializable ranges. A transaction with only comparisons is linearizable.
    public var isSerializable: Bool {
        !(success.isEmpty && failure.isEmpty) && success.allSatisfy(\.isSerializableRange)
            && failure.allSatisfy(\.isSerializableRange)
    }
}

extension RequestOperation {
    fileprivate var isSerializableRange: Bool {
        if case .range(let range) = self { return range.serializable }
        return false
    }

    fileprivate var isRange: Bool {
        if case .range = self { return true }
        return false
    }
}

extension Compare {
    /// Returns the numeric operand, or 0 if the operand does not match the target, as in etcd.
    fileprivate func number(_ target: Target) -> Int64 {
        switch (target, operand) {
        case (.version, .version(let number)), (.create, .createRevision(let number)),
            (.mod, .modRevision(let number)), (.lease, .lease(let number)):
            return number
        case (_, _): return 0
        }
    }
}
