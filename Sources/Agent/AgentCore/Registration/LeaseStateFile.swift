import FileAccess
import FoundationEssentials
import Logging

/// Saves the agent's lease ID in a file, so that a restarted agent can resume the lease.
///
/// The second line names the node, so that a clone of the machine does not. Earlier releases write
/// and read only the first.
struct LeaseStateFile: Sendable {
    let path: String
    let node: String

    private var text: String {
        String(decoding: (try? Data(contentsOf: URL(filePath: path))) ?? Data(), as: UTF8.self)
    }

    /// The node that has saved the lease, if that is another.
    var otherNode: Substring? {
        text.split(whereSeparator: \.isNewline).dropFirst().first { $0 != node }
    }

    /// The saved lease ID; nil if there is none for this node.
    func read() -> Int64? {
        otherNode == nil ? Int64(text.prefix { !$0.isNewline }, radix: 16) : nil
    }

    func save(_ id: Int64, _ log: Logger) {
        let lines: String = "\(String(id, radix: 16))\n\(node)\n"
        guard lines != text else { return }
        do {
            try AtomicFile.write(Array(lines.utf8), to: URL(filePath: path).path, isSynced: true)
        } catch {
            log.warning(
                "cannot save the lease ID, so a restart registers all instances again; check --state",
                metadata: ["file": "\(path)", "cause": "\(error)"])
        }
    }

    func remove() { try? FileManager.default.removeItem(atPath: path) }
}
