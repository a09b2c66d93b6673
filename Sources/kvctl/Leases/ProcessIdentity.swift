import FoundationEssentials
import Glibc
import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// A kvctl process, and the value of its lock's key. It omits the arguments, which may hold secrets.
struct ProcessIdentity: Codable {
    let host: String
    let pid: Int32

    static var current: ProcessIdentity {
        ProcessIdentity(host: HostName.current, pid: getpid())
    }

    /// `user@host`; nil if a name has characters that an author may not have.
    static var author: String? {
        let user: String =
            ["SUDO_USER", "USER", "LOGNAME"].lazy.compactMap(EnvironmentDefaults.environment).first
            ?? getpwuid(geteuid()).map { String(rawCString: $0.pointee.pw_name) } ?? "\(geteuid())"
        let author: String = "\(user)@\(current.host)"
        return ChangeOrigin.isValid(author: author) ? author : nil
    }

    /// Nil for an election's proposal, and for other clients.
    static func of(_ pair: Etcd.KeyValue) -> ProcessIdentity? {
        try? JSONDecoder().decode(ProcessIdentity.self, from: pair.value)
    }
}
