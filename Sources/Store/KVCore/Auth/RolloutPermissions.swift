import EtcdWire
import MartletJSONCoding

/// The additional permissions that a request needs for keys under `martlet/rollouts/`. These keys
/// determine the values that subscribers see for other keys, so permission for them alone is not
/// enough.
struct RolloutPermissions {
    let permissions: EffectivePermissions
    let reader: RangeReader

    /// Returns whether the user may overwrite or delete everything in a range. The result does not
    /// depend on the stored keys, so it also holds for a last will that runs later.
    func allowChange(of range: KeyRange) -> Bool {
        guard permissions.allow(.write, stagedIn: range) else { return false }
        if let records = range.suffixes(after: ReservedKeys.rolloutRecords),
            !owns(records.commonPrefix)
        {
            return false
        }
        guard let refusals = range.suffixes(after: ReservedKeys.refusals) else { return true }
        return owns(Self.rolloutPrefix(ofFailureReport: refusals.commonPrefix))
    }

    func allow(_ request: DeleteRangeRequest, isDeferred: Bool = false) -> Bool {
        allow(KeyRange(key: request.key, rangeEnd: request.rangeEnd), isDeferred: isDeferred) {
            allowChange(of: $0) && (!request.prevKV || permissions.allow(.read, stagedIn: $0))
        }
    }

    /// Applies `test` to a range. For a range that merely spans the rollout keys, such as all keys
    /// from `k` on, only the existing rollout keys are tested, unless the operation is deferred.
    private func allow(_ range: KeyRange, isDeferred: Bool, _ test: (KeyRange) -> Bool) -> Bool {
        if test(range) { return true }
        guard !isDeferred, !range.start.starts(with: ReservedKeys.rollouts) else { return false }
        var isAllowed = true
        reader.visit(KeyRange(prefix: ReservedKeys.rollouts[...]), at: .max) {
            isAllowed = test(KeyRange(key: KeyVersion($0).key[...], rangeEnd: []))
            return isAllowed
        }
        return isAllowed
    }

    /// Returns whether the user may perform a put.
    ///
    /// - Parameter isDeferred: Whether the put runs, or is reverted, when a lease expires or is
    ///   revoked.
    func allow(_ request: PutRequest, isDeferred: Bool) -> Bool {
        guard request.key.isReservedKey else { return true }
        let key = KeyRange(key: request.key, rangeEnd: [])
        guard request.key.starts(with: ReservedKeys.refusals) else {
            return allowChange(of: key)
                && (!request.prevKV || permissions.allow(.read, stagedIn: key))
        }
        // The lease's expiry would delete the failure report.
        if isDeferred || request.lease != 0, !allowChange(of: key) { return false }
        return owns([]) || allowFailureReport(request)
    }

    func allow(_ request: TxnRequest, isDeferred: Bool) -> Bool {
        func isAllowed(_ operation: RequestOperation) -> Bool {
            switch operation {
            case .empty, .range: true
            case .put(let put): allow(put, isDeferred: isDeferred)
            case .deleteRange(let deletion): allow(deletion, isDeferred: isDeferred)
            case .txn(let nested): allow(nested, isDeferred: isDeferred)
            }
        }
        return request.compare.allSatisfy {
            allow(KeyRange(key: $0.key, rangeEnd: $0.rangeEnd), isDeferred: isDeferred) {
                permissions.allow(.read, stagedIn: $0)
            }
        } && request.success.allSatisfy(isAllowed) && request.failure.allSatisfy(isAllowed)
    }

    // MARK: Failure reports

    /// Returns whether the user may report that a rollout failed. Clients match a report by the
    /// revision in its value, and promotion matches it by its key, so the user must take part in
    /// both rollouts.
    private func allowFailureReport(_ request: PutRequest) -> Bool {
        // A future revision could become the revision of any rollout.
        guard let revision = Self.reportedRevision([UInt8](request.value)),
            revision <= reader.revision
        else { return false }
        let named = Self.rolloutPrefix(
            ofFailureReport: request.key.dropFirst(ReservedKeys.refusals.count))
        var replaced: Int64?
        reader.visit(KeyRange(key: request.key, rangeEnd: []), at: .max) {
            replaced = Self.reportedRevision(KeyVersion($0).value)
            return false
        }
        var isAllowed = true
        reader.visit(KeyRange(prefix: ReservedKeys.rolloutRecords[...]), at: .max) { record in
            let prefix = KeyVersion(record).key.dropFirst(ReservedKeys.rolloutRecords.count)
            if record.modRevision == replaced, replaced != revision {
                // The put would withdraw a failure report that is in effect.
                isAllowed = owns(prefix)
            } else if record.modRevision == revision || prefix == named {
                isAllowed = owns(prefix) || readsStagedKey(below: prefix)
            }
            return isAllowed
        }
        return isAllowed
    }

    private func owns(_ prefix: ArraySlice<UInt8>) -> Bool {
        permissions.allow(.write, KeyRange(prefix: prefix))
    }

    private func readsStagedKey(below prefix: ArraySlice<UInt8>) -> Bool {
        var isFound = false
        reader.visit(KeyRange(prefix: ReservedKeys.newValues[...] + prefix), at: .max) {
            isFound = permissions.allow(
                .read, key: KeyVersion($0).key.dropFirst(ReservedKeys.newValues.count))
            return !isFound
        }
        return isFound
    }

    private static func rolloutPrefix(ofFailureReport name: ArraySlice<UInt8>) -> ArraySlice<UInt8>
    {
        name[..<(name.lastIndex(of: UInt8(ascii: "/")) ?? name.startIndex)]
    }

    /// Returns the rollout revision in a failure report. It must agree with `KVRollouts.Refusal`,
    /// which uses the last property of that name.
    private static func reportedRevision(_ value: [UInt8]) -> Int64? {
        var revision: Int64?
        var reader = JSONReader(value, maxDepth: 8)
        do throws(JSONReader.ParseError) {
            try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
                guard name.elementsEqual("rollout".utf8) else { return try reader.skipValue() }
                revision = Int64(String(decoding: try reader.readNumber(), as: UTF8.self))
            }
        } catch {
            return nil
        }
        return revision
    }
}
