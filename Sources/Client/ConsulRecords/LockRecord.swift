import JSONCoding
import KVClient

/// The lock state of a key.
package struct LockRecord: Equatable, Sendable {
    /// The session that holds a lock, with what an agent needs once the session's key is gone.
    package struct Holder: Hashable, Sendable {
        package let session: String
        /// The agent that the session ends with; nil if it ignores its node's health.
        package let agent: String?
        package let delaySeconds: Int64
        /// Whether the end of the session deletes the key instead of releasing it.
        package let deletesKey: Bool

        /// The session is alive while all of these exist.
        package var livenessKeys: [[UInt8]] {
            [ConsulKeys.session(session)] + (agent.map { [ConsulKeys.agent($0)] } ?? [])
        }
    }

    package var holder: Holder?
    /// Consul's `LockIndex`.
    package var index: Int64

    /// Creates a record; by default that of a key that was never locked.
    package init(holder: Holder? = nil, index: Int64 = 0) {
        (self.holder, self.index) = (holder, index)
    }

    /// Decodes a stored record. One that cannot be read has no holder.
    package init(_ stored: Etcd.KeyValue) {
        let fields: JSONNode.Object = JSONNode.Object(stored)
        index = fields.integer("LockIndex") ?? 0
        holder = fields.string("Session").map {
            Holder(
                session: $0, agent: fields.string("Agent"),
                delaySeconds: fields.integer("DelaySeconds") ?? 0,
                deletesKey: fields.string("Behavior") == "delete")
        }
    }

    /// Decodes the record of a key; nil if the key was deleted and created again since.
    ///
    /// A write without the record keeps the holder and resets the index, as in Consul.
    package init?(_ stored: Etcd.KeyValue, of pair: Etcd.KeyValue) {
        guard stored.modRevision >= pair.createRevision else { return nil }
        self.init(stored)
        if stored.modRevision < pair.modRevision { index = 0 }
    }

    /// The stored form.
    package var bytes: [UInt8] {
        var fields: [(String, JSON)] = [("LockIndex", .integer(index))]
        if let holder {
            fields += [
                ("Session", .string(holder.session)),
                ("Agent", holder.agent.map(JSON.string) ?? .null),
                ("DelaySeconds", .integer(holder.delaySeconds)),
                ("Behavior", .string(holder.deletesKey ? "delete" : "release")),
            ]
        }
        return Array(JSON.object(fields).text.utf8)
    }
}
