import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// A selection is a key or a directory. `Selection` checks what needs no store.
extension ChangeSession {
    func checkSelections(of plan: ChangePlan) async throws {
        for operation in plan.allOperations where operation.isDeletion {
            try await checkIsOneDirectory(operation.keys)
        }
        if let governed = plan.governedKeys { try await checkIsOneDirectory(governed.range) }
    }

    /// The keys that a command affects besides the present ones.
    package enum Reach {
        case present
        /// A purge also covers deleted keys.
        case past
        /// A grant also covers the keys of a directory that is still empty.
        case future
    }

    /// Refuses a prefix such as `/shop` that matches keys beside `/shop/`, such as `/shop-admin/token`. A
    /// command that reaches only present keys may still match such keys alone, as `/job` does `/job1` and
    /// `/job2`. A prefix that ends in punctuation is deliberate. A user who may not read the keys passes.
    package func checkIsOneDirectory(_ range: KeyRange, reach: Reach = .present) async throws {
        guard case .prefix(let prefix) = range, case let directory = DirectoryPrefix(prefix),
            directory.hasAddedSlash
        else { return }
        let beside: [KeyRange] = KeyRange.range(prefix + [0], range.end).removing(
            prefix: directory.bytes)
        let neighbor: Data? = try await ifPermitted {
            if reach == .present, try await firstKey(in: [.prefix(directory.bytes)], reach) == nil {
                return nil
            }
            return try await firstKey(in: beside, reach)
        }
        guard let neighbor else { return }
        let others: String =
            reach == .future
            ? "for all keys with that prefix, write \(prefix.quoted) \(range.end.quoted) --range"
            : "name any other key or directory on its own"
        throw ChangeError(
            .selection,
            "the prefix \(prefix.quoted) matches \(neighbor.quoted), which is not under "
                + "\(directory.bytes.quoted), so nothing was changed. For that directory, write "
                + "\(directory.bytes.quoted); \(others)")
    }

    private func firstKey(in ranges: [KeyRange], _ reach: Reach) async throws(KVClientError)
        -> Data?
    {
        for range in ranges {
            var request: Etcd.RangeRequest = .keys(range)
            request.keysOnly = true
            request.limit = 1
            if let present = try await store.range(request).kvs.first { return present.key }
        }
        guard reach == .past else { return nil }
        var log = ChangeLog(store, ranges: ranges, keysOnly: true)
        if let retained = try await log.nextRevision()?.first { return retained.kv.key }
        for range in ranges {
            if let event = try await store.history(of: range).events.first { return event.kv.key }
        }
        return nil
    }

    /// Refuses the purge of keys that neither exist nor have left a trace in a history, because the secret
    /// that it was meant for would stay.
    package func checkHasHadKeys(_ selection: Selection, allowsEmpty: Bool) async throws {
        let ranges: [KeyRange] = [selection.range, Rollout.valueRange(selection.range)]
        guard try await firstKey(in: ranges, .past) == nil else { return }
        let hint: String? = await SlashHint(store, includesHistory: true).hint(
            forRange: selection.range)
        guard !allowsEmpty else { return note(hint: hint) }
        throw ChangeError(
            .selection,
            "nothing was purged: "
                + (hint
                    ?? "\(selection.text.shellQuoted) matches no present or past key; check the name. "
                    + "To wait for the erasure of an earlier purge, add --allow-empty"))
    }

    /// A permanent key would be deleted when the lease ends. A user who may only write the key cannot
    /// know that, and passes. A put without a value asks for nothing but that expiry.
    func checkPermanentKeys(of plan: ChangePlan) async throws {
        for put in plan.operations where plan.ttlSeconds != nil && put.hasValue {
            let stored = try await ifPermitted { try await store.range(.keys(put.keys)).kvs.first }
            guard stored?.lease == 0 else { continue }
            let name: String = put.key.quoted
            throw ChangeError(
                "\(name) is permanent, and --ttl would delete it later, so nothing was written. For a "
                    + "temporary value, run: "
                    + console.suggestion("kvctl put \(name) VALUE --confirm-within TIME")
                    + ". To replace it with a key that expires, first run: "
                    + console.suggestion("kvctl del \(name)"))
        }
    }
}
