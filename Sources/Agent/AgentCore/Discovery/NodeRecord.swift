import JSONCoding
import KVDiscovery

/// The record that an agent with the Consul API stores for its node, so that a node without
/// services is listed too. The key has no second slash, which makes readers of instances ignore it.
struct NodeRecord: Hashable, Sendable {
    private static let marker: String = ".node:"

    var address: String
    var metadata: [String: String] = [:]

    static func key(of node: String, _ keys: InstanceKeys) -> String { keys.prefix + marker + node }

    static func name(inKey key: String, _ keys: InstanceKeys) -> String? {
        let start = Self.key(of: "", keys)
        return key.hasPrefix(start) ? String(key.dropFirst(start.count)) : nil
    }

    var bytes: [UInt8] {
        Array(
            JSON.object([("nodeAddress", .string(address)), ("meta", .strings(metadata))]).text.utf8
        )
    }
}

extension NodeRecord {
    init?(_ bytes: [UInt8]) {
        guard var object = try? FileObject(FileNode.read(bytes), "a node"),
            let address = try? object.string("nodeAddress")
        else { return nil }
        self.init(address: address, metadata: (try? object.stringMap("meta")) ?? [:])
    }
}

extension JSON {
    static func strings(_ texts: [String: String]) -> JSON {
        .object(texts.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) })
    }

    static func strings(_ texts: [String]) -> JSON { .array(texts.map(JSON.string)) }
}
