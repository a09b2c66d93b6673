import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

extension ImportPlan {
    /// Fails if a secret would be copied to a key without a mark, whose history would then show it.
    /// A dry run only says so.
    func checkMarks(
        of origin: ImportSource.Origin, isDryRun: Bool = false, _ client: KVClient,
        _ globals: GlobalOptions
    ) async throws {
        let source: [UInt8]
        var backupMarks: SecretMarks = SecretMarks()
        switch origin {
        case .directory: return
        case .prefix(let directory): source = directory.bytes
        case .backup(let backup):
            // An import of all keys copies the marks too.
            guard !backup.prefix.bytes.isEmpty else { return }
            source = backup.prefix.bytes
            backupMarks = backup.marks
        }
        let marks: SecretMarks
        do throws(KVClientError) {
            marks = try await client.secretMarks()
        } catch {
            // Such a server does not tell this user of any mark.
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return
        }
        func isSecretInSource(_ key: [UInt8]) -> Bool {
            let isOwnKey: Bool = key.count < prefix.bytes.count
            let original: [UInt8] =
                isOwnKey ? source.dropLast() : source + key.dropFirst(prefix.bytes.count)
            return marks.cover(original) || backupMarks.cover(original)
        }
        let exposed: [String] = changes.filter {
            !$0.isDeletion && isSecretInSource($0.key) && !marks.cover($0.key)
        }.map { String(rawBytes: $0.key).shellQuoted }
        guard let first = exposed.first else { return }
        let problem: String =
            "the source is secret, but no mark covers \(Words.list(exposed)). Use --exclude, or mark "
            + "each key or its directory first, as in: "
            + globals.connection.suggestion("kvctl rules set \(first) --exact secret")
        guard isDryRun else { throw CommandFailure("nothing was written: \(problem)") }
        Output.note("kvctl: warning: the import would be refused: \(problem)")
    }
}
