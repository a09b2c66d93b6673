import MartletJSONCoding
import MartletTextDecoding

/// Keeps an override with its node when nodes share an instance ID.
///
/// Overrides are stored by ID, and the first node to register gets the plain ID. kvctl, the web UI and
/// that node's agent therefore record whose it is while it has an override. Other agents leave it free.
package enum OverrideOwner {
    /// Like an override's key, an owner's has no lease and no second slash.
    package static func prefix(_ keys: InstanceKeys) -> String { keys.prefix + ".owner:" }

    package static func key(service: String, id: String, _ keys: InstanceKeys) -> String {
        prefix(keys) + PercentEncoding.encode(service.utf8, reserving: "%:".utf8.contains) + ":"
            + id
    }

    package static func value(_ node: String) -> [UInt8] {
        Array(JSON.object([("node", .string(node))]).text.utf8)
    }

    /// Whether only an owner key can tell a registered ID's node, once it is down. With a slash, that
    /// key would be read as an instance.
    package static func needsKey(_ storedID: String, node: String) -> Bool {
        let namesNode: Bool = storedID == node || plain(storedID, node: node) != storedID
        return !node.isEmpty && !namesNode && !storedID.utf8.contains(UInt8(ascii: "/"))
    }

    /// The ID of an instance that cannot have its plain ID.
    package static func qualified(_ id: String, node: String) -> String { "\(id)@\(node)" }

    /// The ID in the node's definition. Each further copy of a node qualifies it once more.
    package static func plain(_ storedID: String, node: String) -> String {
        let ending: [UInt8] = Array(qualified("", node: node).utf8)
        var id: ArraySlice<UInt8> = ArraySlice(storedID.utf8)
        while id.count > ending.count, id.suffix(ending.count) == ending[...] {
            id.removeLast(ending.count)
        }
        return String(untrusted: id)
    }

    /// Whether an instance that registers must use its qualified ID, although the plain one is free.
    ///
    /// - Parameter owner: the value of the plain ID's owner key.
    package static func requiresQualifiedID(
        _ instance: ServiceInstance, owner: [UInt8]?, _ overrides: OverrideTable
    ) -> Bool {
        if let owner, !overrides[instance.service, instance.id].isEmpty {
            return owner != value(instance.node)
        }
        return !overrides[instance.service, qualified(instance.id, node: instance.node)].isEmpty
    }
}
