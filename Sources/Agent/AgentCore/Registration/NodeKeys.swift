import KVClient
import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding

/// Which instance IDs belong to this node's name, whichever process has registered them: a
/// recreated container finds its predecessor's keys. Performs no I/O.
struct NodeKeys {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    let node: String
    private let keys: InstanceKeys
    /// Only values that contain it need to be parsed.
    private let quotedNode: [UInt8]
    /// Whether the keys have been read, or cannot be.
    private(set) var isKnown: Bool = false
    /// The keys of instances and of `OverrideOwner` that name this node.
    private var own: Set<[UInt8]> = []
    /// The IDs that were found to be another node's, until this node registers them.
    private var foreign: Set<QualifiedID> = []

    init(node: String, keys: InstanceKeys) {
        self.node = node
        self.keys = keys
        quotedNode = Array(JSON.string(node).text.utf8)
    }

    /// Whether an instance of this node is registered under a stored ID.
    func isRegistered(_ place: QualifiedID) -> Bool {
        [true, false].contains {
            own.contains(
                Array(keys.key(service: place.service, id: place.id, isInService: $0).utf8))
        }
    }

    /// Whether the overrides of a stored ID are this node's.
    func owns(_ place: QualifiedID) -> Bool {
        guard !foreign.contains(place) else { return false }
        let namesNode: Bool =
            place.id == node || OverrideOwner.plain(place.id, node: node) != place.id
        return namesNode || isRegistered(place)
            || own.contains(
                Array(OverrideOwner.key(service: place.service, id: place.id, keys).utf8))
    }

    /// Records why an ID is not available. The watch may not have reported these keys yet.
    mutating func noteTaken(_ place: QualifiedID, by rivals: [Etcd.KeyValue]) {
        for pair in rivals { _ = take(pair) }
        if !rivals.contains(where: namesNode) { foreign.insert(place) }
    }

    /// Takes an update of the instances prefix, and returns whether it concerns this node.
    mutating func take(_ update: RangeUpdate) -> Bool {
        switch update {
        case .state(let pairs, _):
            own = Set(pairs.filter(namesNode).map { Array($0.key) })
            foreign = []
        case .changes(let events, _): return events.map { take($0.kv) }.contains(true)
        case .interrupted(let error):
            guard error.kind == .refused(.permissionDenied) else { return false }
        case .resumed: return false
        }
        isKnown = true
        return true
    }

    /// A deleted key has no value.
    private mutating func take(_ pair: Etcd.KeyValue) -> Bool {
        guard namesNode(pair) else { return own.remove(Array(pair.key)) != nil }
        if let place = keys.place(of: String(untrusted: pair.key)) {
            foreign.remove(QualifiedID(service: place.service, id: place.id))
        }
        return own.insert(Array(pair.key)).inserted
    }

    private func namesNode(_ pair: Etcd.KeyValue) -> Bool {
        let value: [UInt8] = Array(pair.value)
        let mentionsNode: Bool = value.indices.contains {
            value[$0] == quotedNode[0] && value[$0...].starts(with: quotedNode)
        }
        guard mentionsNode else { return false }
        guard let place = keys.place(of: String(untrusted: pair.key)) else {
            return pair.key.starts(with: OverrideOwner.prefix(keys).utf8)
                && value == OverrideOwner.value(node)
        }
        return (try? InstanceReader.read(place, value: value))?.node == node
    }
}
