import KVClient
import MartletJSONCoding
import MartletTextDecoding

/// A session of the Consul API. It never changes, because a renewal affects only its lease.
package struct SessionRecord: Equatable, Sendable {
    /// The check that represents the health of a node's agent.
    package static let agentCheck: String = "serfHealth"
    /// Consul's limit. It reports a longer delay as given.
    private static let maxDelaySeconds: Int64 = 60
    /// Patroni asks for 1 ms because Go's client cannot send 0. A lease would last 2 s.
    private static let maxIgnoredDelayNanoseconds: Int64 = 1_000_000

    package var id: String
    package var name: String = ""
    package var node: String
    package var lockDelayNanoseconds: Int64 = 15_000_000_000
    package var deletesKeys: Bool = false
    /// As the client wrote it.
    package var ttl: String = ""
    package var nodeChecks: [String] = [Self.agentCheck]
    package var serviceChecks: [String] = []
    /// The agent that the session ends with; nil if it has no checks.
    package var agent: String?
    /// The key prefixes of the agent that created it; empty in the records of earlier releases.
    package var prefixes: [String] = []

    /// Creates a session with Consul's defaults.
    package init(id: String, node: String) {
        self.id = id
        self.node = node
    }

    /// Decodes a key below `ConsulKeys.sessions`.
    package init(_ stored: Etcd.KeyValue) {
        let fields = JSONNode.Object(stored)
        id = stored.key.withUnsafeBytes {
            String(
                untrusted: UnsafeRawBufferPointer(rebasing: $0.dropFirst(ConsulKeys.sessions.count))
            )
        }
        name = fields.string("Name") ?? ""
        node = fields.string("Node") ?? ""
        lockDelayNanoseconds = fields.integer("LockDelay") ?? 0
        deletesKeys = fields.string("Behavior") == "delete"
        ttl = fields.string("TTL") ?? ""
        nodeChecks = fields.strings("NodeChecks")
        serviceChecks = fields.strings("ServiceChecks")
        agent = fields.string("Agent")
        prefixes = fields.strings("Prefixes")
    }

    /// The fields that Consul's API and the stored form have in common.
    package var fields: [(String, JSON)] {
        [
            ("Name", .string(name)), ("Node", .string(node)),
            ("LockDelay", .integer(lockDelayNanoseconds)),
            ("Behavior", .string(deletesKeys ? "delete" : "release")), ("TTL", .string(ttl)),
            ("NodeChecks", .array(nodeChecks.map(JSON.string))),
        ]
    }

    /// The stored form.
    package var bytes: [UInt8] {
        let others: [(String, JSON)] = [
            ("ServiceChecks", .array(serviceChecks.map(JSON.string))),
            ("Agent", agent.map(JSON.string) ?? .null),
            ("Prefixes", .array(prefixes.map(JSON.string))),
        ]
        return Array(JSON.object(fields + others).text.utf8)
    }

    /// The session as the holder of a lock.
    package var holder: LockRecord.Holder {
        let isDelayed: Bool = lockDelayNanoseconds > Self.maxIgnoredDelayNanoseconds
        let seconds: Int64 = isDelayed ? (lockDelayNanoseconds - 1) / 1_000_000_000 + 1 : 0
        return LockRecord.Holder(
            session: id, agent: agent, delaySeconds: min(seconds, Self.maxDelaySeconds),
            deletesKey: deletesKeys, node: node)
    }
}
