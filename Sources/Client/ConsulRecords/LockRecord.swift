import KVClient
import MartletJSONCoding

/// The lock state of a key.
package struct LockRecord: Equatable, Sendable {
    /// The session that holds a lock, with what an agent needs once the session's key is gone.
    package struct Holder: Hashable, Sendable {
        package let session: String
        /// The agent that the session ends with; nil if it ignores its node's health.
        package let agent: String?
        package let delaySeconds: Int64
        /// Whether the end of the session deletes the key instead of releasing it.
        package var deletesKey: Bool
        /// The session's node; nil in the records of earlier releases.
        package let node: String?
        /// Set once the session has ended with its agent. It names the key below
        /// `ConsulKeys.agents` that exists during the grace period, in which the holder still shows.
        package var grace: String?

        /// The key shows this holder while all of these exist.
        package var livenessKeys: [[UInt8]] {
            if let grace { return [ConsulKeys.agent(grace)] }
            return [ConsulKeys.session(session)] + (agent.map { [ConsulKeys.agent($0)] } ?? [])
        }
    }

    package var holder: Holder?
    /// Consul's `LockIndex`.
    package var index: Int64

    /// Creates a record; by default that of a key that was never locked.
    package init(holder: Holder? = nil, index: Int64 = 0) {
        self.holder = holder
        self.index = index
    }

    /// Decodes a stored record. One that cannot be read has no holder.
    package init(_ stored: Etcd.KeyValue) {
        let fields = JSONNode.Object(stored)
        index = fields.integer("LockIndex") ?? 0
        holder = fields.string("Session").map {
            Holder(
                session: $0, agent: fields.string("Agent"),
                delaySeconds: fields.integer("DelaySeconds") ?? 0,
                deletesKey: fields.string("Behavior") == "delete", node: fields.string("Node"),
                grace: fields.string("Grace"))
        }
    }

    /// Decodes the record of a key; nil if the key was deleted and created again since.
    ///
    /// A write without the record keeps the holder and resets the index, as in Consul. It may have
    /// followed the end of the session, which therefore must not delete it.
    package init?(_ stored: Etcd.KeyValue, of pair: Etcd.KeyValue) {
        guard stored.modRevision >= pair.createRevision else { return nil }
        self.init(stored)
        guard stored.modRevision < pair.modRevision else { return }
        index = 0
        holder?.deletesKey = false
    }

    /// The holder, unless it is in its grace period.
    package var owner: Holder? { holder?.grace == nil ? holder : nil }

    /// The stored form.
    package var bytes: [UInt8] {
        var fields: [(String, JSON)] = [("LockIndex", .integer(index))]
        if let holder {
            fields += [
                ("Session", .string(holder.session)),
                ("Agent", holder.agent.map(JSON.string) ?? .null),
                ("DelaySeconds", .integer(holder.delaySeconds)),
                ("Behavior", .string(holder.deletesKey ? "delete" : "release")),
                ("Node", holder.node.map(JSON.string) ?? .null),
                ("Grace", holder.grace.map(JSON.string) ?? .null),
            ]
        }
        return Array(JSON.object(fields).text.utf8)
    }
}
