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

    /// Refuses a prefix such as `/shop` that matches keys in both `/shop/` and `/shop-admin/`. A prefix
    /// that ends in punctuation is taken as deliberate. A user who may not read the keys passes.
    package func checkIsOneDirectory(_ range: KeyRange, reach: Reach = .present) async throws {
        guard case .prefix(let prefix) = range, case let directory = DirectoryPrefix(prefix),
            directory.hasAddedSlash
        else { return }
        let beside: [KeyRange] = KeyRange.range(prefix + [0], range.end).removing(
            prefix: directory.bytes)
        let found: [Data?]
        do throws(KVClientError) {
            found = try await firstKeys(in: [.prefix(directory.bytes)] + beside, reach)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return
        }
        // In `/shop-admin`, but not in `/shop1`, the prefix is a whole name that may yet get keys.
        let neighbor: Data? = found.dropFirst().compactMap(\.self).first { key in
            found[0] != nil
                || reach == .future
                    && !DirectoryPrefix(Array(key.prefix(prefix.count + 1))).hasAddedSlash
        }
        guard let neighbor else { return }
        throw ChangeError(
            .selection,
            "the prefix \(prefix.quoted) matches \(neighbor.quoted) besides the keys under "
                + "\(directory.bytes.quoted), so nothing was changed. For that directory, write "
                + "\(directory.bytes.quoted); name any other in a command of its own, such as with the "
                + "prefix \(neighbor.prefix(prefix.count + 1).quoted)")
    }

    private func firstKeys(in ranges: [KeyRange], _ reach: Reach) async throws(KVClientError)
        -> [Data?]
    {
        let reads: [KVTransaction.Operation] = ranges.map { range in
            .get(range) {
                $0.keysOnly = true
                $0.limit = 1
            }
        }
        var keys: [Data?] = try await store.commit(
            KVTransaction(then: reads).request, revertedWith: nil
        )
        .responses.map { $0.responseRange.kvs.first?.key }
        for index in keys.indices where reach == .past && keys[index] == nil {
            var log = ChangeLog(store, ranges: [ranges[index]], keysOnly: true)
            keys[index] = try await log.nextRevision()?.first?.kv.key
        }
        return keys
    }

    /// Refuses the purge of keys that neither exist nor have left a trace in a history.
    package func checkHasHadKeys(_ selection: Selection) async throws {
        let ranges: [KeyRange] = [selection.range, Rollout.valueRange(selection.range)]
        var log = ChangeLog(store, ranges: ranges, keysOnly: true)
        guard try await log.nextRevision() == nil else { return }
        for range in ranges where try await !store.history(of: range).events.isEmpty { return }
        let hint: String? = await SlashHint(store, includesHistory: true).hint(
            forRange: selection.range)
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
            do throws(KVClientError) {
                guard try await store.range(.keys(put.keys)).kvs.first?.lease == 0 else { continue }
            } catch {
                guard error.kind == .refused(.permissionDenied) else { throw error }
                continue
            }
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
