import FoundationEssentials
import Logging
import MartletFileAccess

/// Saves the agent's lease ID in a file, so that a restarted agent can resume the lease.
///
/// The second line names the node, so that a clone of the machine does not. Earlier releases write
/// and read only the first.
struct LeaseStateFile: Sendable {
    let path: String
    let node: String

    private var ttlPath: String { path + "-ttl" }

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

    /// The TTL that was requested for the saved lease. A server may have granted a longer one.
    var requestedTTLSeconds: Int64? {
        (try? FileBytes.read(ttlPath, maxBytes: 32)).flatMap {
            Int64(String(decoding: $0, as: UTF8.self))
        }
    }

    func save(requestedTTLSeconds seconds: Int64) {
        guard seconds != requestedTTLSeconds else { return }
        try? AtomicFile.write(Array("\(seconds)".utf8), to: ttlPath, isSynced: false)
    }

    func remove() { try? FileManager.default.removeItem(atPath: path) }
}
