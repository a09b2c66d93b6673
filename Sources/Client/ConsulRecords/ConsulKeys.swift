// ConsulRecords: how kvagent stores Consul's sessions and locks, and how kvctl reads them.
//
// A session is alive while its key exists and, if it depends on its node's health, its agent's key
// too. Neither key comes back, so all readers reach the same verdict without keeping state. A lock
// record has no lease: it outlives its holder until an agent settles it and starts the lock delay.

/// The reserved keys of the Consul API.
package enum ConsulKeys {
    /// Followed by a key, stores its flags.
    package static let flags: [UInt8] = Array("martlet/consul/flags/".utf8)
    /// Followed by a key, stores its `LockRecord`.
    package static let locks: [UInt8] = Array("martlet/consul/locks/".utf8)
    /// Followed by a key, exists during its lock delay.
    package static let delays: [UInt8] = Array("martlet/consul/delays/".utf8)
    /// Followed by a session's ID, stores its `SessionRecord`.
    package static let sessions: [UInt8] = Array("martlet/consul/sessions/".utf8)
    /// The prefix of the keys that are attached to agents' leases.
    package static let agents: [UInt8] = Array("martlet/consul/agents/".utf8)

    /// The key of a session.
    package static func session(_ id: String) -> [UInt8] { sessions + id.utf8 }

    /// The key of an agent, which is named after its lease.
    package static func agent(_ name: String) -> [UInt8] { agents + name.utf8 }
}
