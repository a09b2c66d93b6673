import MartletFileAccess
import Glibc
import KVClient
import Synchronization

/// Records what a destination held, until its new contents have passed their check or have been
/// taken back. After a kill or a failed restore, they would otherwise count as checked.
///
/// Each destination has a file in the state directory. It is empty if the destination did not
/// exist, and otherwise holds a `+` and the previous contents.
final class CheckJournal: Sendable {
    private static let maxBytes: Int = 1 << 30

    private let directory: String
    /// This run's records, by destination. The full disk that fails a restore may refuse them too.
    private let records: Mutex<[String: [UInt8]]> = Mutex([:])

    init(directory: String) { self.directory = directory }

    /// A failure to write the file is ignored, because it matters only after a crash.
    func begin(_ destination: String, previous: [UInt8]?) {
        let record: [UInt8] = previous.map { [UInt8(ascii: "+")] + $0 } ?? []
        records.withLock { $0[destination] = record }
        try? AtomicFile.write(record, to: path(for: destination), isPrivate: true, isSynced: true)
    }

    func end(_ destination: String) {
        records.withLock { $0[destination] = nil }
        unlink(path(for: destination))
    }

    /// Takes back contents that have not passed their check, and returns whether it did.
    @discardableResult
    func recover(_ definition: TemplateDefinition) throws(DefinitionError) -> Bool {
        guard let record = record(of: definition.destination) else { return false }
        try FileInstaller(definition: definition).restore(
            record.isEmpty ? nil : Array(record.dropFirst()))
        end(definition.destination)
        return true
    }

    private func record(of destination: String) -> [UInt8]? {
        records.withLock { $0[destination] }
            ?? (try? FileBytes.read(path(for: destination), maxBytes: Self.maxBytes))
    }

    private func path(for destination: String) -> String {
        "\(directory)/unchecked-\(String(StableHash.of(destination), radix: 16))"
    }
}
