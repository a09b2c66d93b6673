import JSONCoding
import KVDiscovery

/// Keeps an override with its node when nodes share an instance ID.
///
/// Overrides are stored by ID, and the first node to register gets the plain ID. An agent therefore
/// records that the plain ID is its own while it has an override, and other agents leave it free.
/// Readers need no change, which matters because released ones would undo an override that they do
/// not recognize.
enum OverrideOwner {
    /// Like an override's key it has no lease and no second slash.
    static func key(of instance: ServiceInstance, _ keys: InstanceKeys) -> String {
        keys.prefix + ".owner:"
            + instance.service.replacing("%", with: "%25").replacing(":", with: "%3A")
            + ":" + instance.id
    }

    static func value(_ node: String) -> [UInt8] { Array(JSON.strings(["node": node]).text.utf8) }

    /// The ID of an instance that cannot have its plain ID.
    static func qualified(_ id: String, node: String) -> String { "\(id)@\(node)" }

    /// Whether an instance that registers must use its qualified ID, although the plain one is free.
    ///
    /// - Parameter owner: the value of the plain ID's owner key.
    static func requiresQualifiedID(
        _ instance: ServiceInstance, owner: [UInt8]?, _ overrides: OverrideTable
    ) -> Bool {
        if let owner, !overrides[instance.service, instance.id].isEmpty {
            return owner != value(instance.node)
        }
        return !overrides[instance.service, qualified(instance.id, node: instance.node)].isEmpty
    }
}
