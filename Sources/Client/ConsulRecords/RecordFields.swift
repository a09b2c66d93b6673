import KVClient
import MartletJSONCoding
import MartletTextDecoding

extension JSONNode.Object {
    private static let maxDepth: Int = 8

    /// The fields of a stored record; none if it is not a JSON object.
    init(_ stored: Etcd.KeyValue) {
        let root: JSONNode? = try? JSONNode.parse(Array(stored.value), maxDepth: Self.maxDepth)
        if case .object(let fields) = root?.content { self = fields } else { self.init() }
    }

    func string(_ name: String) -> String? { self[name].flatMap(Self.string) }

    func strings(_ name: String) -> [String] {
        guard case .array(let elements) = self[name]?.content else { return [] }
        return elements.compactMap(Self.string)
    }

    func integer(_ name: String) -> Int64? {
        guard case .number(let digits) = self[name]?.content else { return nil }
        return Int64(String(decoding: digits, as: UTF8.self))
    }

    private static func string(_ node: JSONNode) -> String? {
        guard case .string(let bytes) = node.content else { return nil }
        return String(untrusted: bytes)
    }
}
