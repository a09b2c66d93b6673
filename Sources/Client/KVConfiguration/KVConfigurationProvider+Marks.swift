import EtcdWire
import KVClient

/// The keys that the store marks as secret count as if `Options.secrets` listed them.
extension KVConfigurationProvider {
    /// A server that denies the marks does not support them, or is about to be upgraded.
    func readMarks() async throws(KVClientError) {
        do throws(KVClientError) {
            adopt(try await relevant(client.secretMarks()))
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
        }
    }

    /// Returns the marks once they differ from those in use; nil if the task or the client ends first.
    func changedMarks() async -> SecretMarks? {
        var known: [[UInt8]: SecretMarks.Mark] = [:]
        let updates = client.follow(.prefix(ReservedKeys.secrets))
        for await update in updates.retryingRejections(backoff: .afterUsualRejection) {
            switch update {
            case .state(let pairs, _):
                known = Dictionary(pairs.map { (Array($0.key), SecretMarks.Mark($0)) }) { $1 }
            case .changes(let events, _):
                for event in events {
                    known[Array(event.kv.key)] =
                        event.type == .put ? SecretMarks.Mark(event.kv) : nil
                }
            case .interrupted, .resumed: continue
            }
            let marks: SecretMarks = relevant(SecretMarks(Array(known.values)))
            if marks != current.marks { return marks }
        }
        return nil
    }

    func adopt(_ marks: SecretMarks) {
        var configuration: StoredConfiguration = current
        configuration.setMarks(marks)
        publish(configuration)
    }

    private func relevant(_ marks: SecretMarks) -> SecretMarks {
        SecretMarks(
            marks.all.filter {
                $0.prefix.starts(with: prefix.utf8)
                    || !$0.isExact && prefix.utf8.starts(with: $0.prefix)
            })
    }
}
