import FileAccess
import Glibc
import KVClient

/// Records what a destination held, for as long as its new contents await their check. An agent
/// that is killed in between would otherwise take them for checked at its next start.
///
/// Each destination has a file in the state directory. It is empty if the destination did not
/// exist, and otherwise holds a `+` and the previous contents.
struct CheckJournal {
    private static let maxBytes: Int = 1 << 30

    let directory: String

    /// A failure is ignored, because it matters only after a crash.
    func begin(_ destination: String, previous: [UInt8]?) {
        let record: [UInt8] = previous.map { [UInt8(ascii: "+")] + $0 } ?? []
        try? AtomicFile.write(record, to: path(for: destination), isPrivate: true, isSynced: true)
    }

    func end(_ destination: String) { unlink(path(for: destination)) }

    /// Takes back contents that an earlier run has left unchecked, and returns whether it did.
    func recover(_ definition: TemplateDefinition) throws(DefinitionError) -> Bool {
        let file: String = path(for: definition.destination)
        guard let record = try? FileBytes.read(file, maxBytes: Self.maxBytes) else { return false }
        try FileInstaller(definition: definition).restore(
            record.isEmpty ? nil : Array(record.dropFirst()))
        end(definition.destination)
        return true
    }

    private func path(for destination: String) -> String {
        "\(directory)/unchecked-\(String(StableHash.of(destination), radix: 16))"
    }
}
