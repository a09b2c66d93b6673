import ClientCommand
import EtcdWire
import KVClient
import KVCore

/// Finds the changes of a subtree that `undo` cannot see in the change history, by counting its
/// keys at past revisions.
struct UnrecordedChanges {
    let subtree: Subtree
    let client: KVClient

    /// Says why the record of a revision is truncated.
    static func truncation(of revision: Int64) -> String {
        "the change history records only the first \(StoreLimits().recordedChangesPerEntry) keys of "
            + "revision \(revision)"
    }

    var rollbackCommand: String { "kvctl rollback \(subtree.text.shellQuoted) --to" }

    var otherClientsHint: String {
        "undo does not see the writes of other clients, such as etcdctl; revert those with "
            + "\(rollbackCommand) TIME"
    }

    /// Fails if a truncated record may hide a part of the latest change, or all of a later one.
    func check(truncated revisions: [Int64], _ latest: ManualChange?) async throws {
        for revision in revisions.reversed() where revision >= latest?.revisions.lowerBound ?? 0 {
            let rollback: String = "\(rollbackCommand) \(revision - 1)"
            var remedy: String =
                "To restore all keys, discarding their later changes too: \(rollback)"
            do throws(KVClientError) {
                let known: [Etcd.ChangeRecord] = (latest?.changes ?? []).filter {
                    $0.kv.modRevision == revision
                }
                guard try await hasChanges(after: revision - 1, through: revision, beside: known)
                else { continue }
            } catch {
                guard error.isRequestRejected else { throw error }
                if error.cause == EtcdError.compacted.message {
                    remedy = """
                        The old values are compacted, so only a backup has them all (kvctl snapshot \
                        restore --help). To restore the recorded ones: \(rollback)
                        """
                }
            }
            throw CommandFailure(
                "\(Self.truncation(of: revision)), so nothing was reverted. \(remedy)")
        }
    }

    /// The user may have meant a later change, which another client made.
    func noteLater(than latest: ManualChange) async {
        let last: Int64 = latest.revisions.upperBound
        guard (try? await hasChanges(after: last, through: 0, beside: [])) == true else { return }
        Output.note("kvctl: there are later changes, but \(otherClientsHint)")
    }

    /// - Parameter end: a revision, or 0 for the current one.
    private func hasChanges(
        after start: Int64, through end: Int64, beside known: [Etcd.ChangeRecord]
    ) async throws(KVClientError) -> Bool {
        let ranges: [KeyRange] = try await HistoryReader.readable(subtree.ranges, by: client).0
        let knownPuts: Int = known.count { $0.kv.version > 0 }
        var (puts, growth): (Int, Int64) = (0, 0)
        for range in ranges {
            var request: Etcd.RangeRequest = .keys(range)
            (request.revision, request.minModRevision) = (end, start + 1)
            (request.keysOnly, request.limit) = (true, Int64(knownPuts) + 1)
            puts += try await client.range(request).kvs.count
        }
        guard puts == knownPuts else { return true }
        for range in ranges {
            var request: Etcd.RangeRequest = .keys(range)
            (request.countOnly, request.revision) = (true, end)
            growth += try await client.range(request).count
            request.revision = start
            growth -= try await client.range(request).count
        }
        let created: Int = known.count { $0.kv.version == 1 }
        return growth != Int64(created - (known.count - knownPuts))
    }
}
