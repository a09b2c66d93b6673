import FoundationEssentials
import Glibc
import KVClient
import MartletSettings

/// A kvctl process, and the value of its lock's key. It omits the arguments, which may hold secrets.
struct ProcessIdentity: Codable {
    let host: String
    let pid: Int32

    static var current: ProcessIdentity {
        var host: [CChar] = Array(repeating: 0, count: 256)
        gethostname(&host, host.count - 1)
        return ProcessIdentity(host: String(rawCString: host), pid: getpid())
    }

    /// Nil for an election's proposal, and for other clients.
    static func of(_ pair: Etcd.KeyValue) -> ProcessIdentity? {
        try? JSONDecoder().decode(ProcessIdentity.self, from: pair.value)
    }
}
