import FileAccess
import FoundationEssentials
import Logging

/// Saves the agent's lease ID in a file, so that a restarted agent can resume the lease.
package struct LeaseStateFile: Sendable {
    private let path: String

    package init(path: String) {
        self.path = path
    }

    /// The saved lease ID; nil if there is none.
    func read() -> Int64? {
        guard let data = try? Data(contentsOf: URL(filePath: path)) else { return nil }
        return Int64(String(decoding: data, as: UTF8.self).prefix { $0 != "\n" }, radix: 16)
    }

    func save(_ id: Int64, _ log: Logger) {
        guard id != read() else { return }
        do {
            let line = String(id, radix: 16) + "\n"
            try AtomicFile.write(Array(line.utf8), to: URL(filePath: path).path, isSynced: true)
        } catch {
            log.warning(
                "cannot save the lease ID, so a restart registers all instances again; check --state",
                metadata: ["file": "\(path)", "cause": "\(error)"])
        }
    }

    func remove() { try? FileManager.default.removeItem(atPath: path) }
}
