import MartletJSONCoding
import MartletTextDecoding

/// An object in a request body, read as Go does: names match in any case, and null is no value.
struct RequestFields {
    private static let maxDepth: Int = 16

    private var members: [String: JSONNode] = [:]

    static func parse(_ body: [UInt8]) throws(ConsulError) -> JSONNode {
        do {
            return try JSONNode.parse(body, maxDepth: maxDepth)
        } catch {
            throw invalid("\(error)")
        }
    }

    static func invalid(_ cause: String) -> ConsulError {
        ConsulError(.badRequest, "Request decode failed: \(cause)")
    }

    /// - Parameter known: the only names allowed, in lower case; nil ignores unknown ones.
    init(_ node: JSONNode?, _ what: String, known: Set<String>? = nil) throws(ConsulError) {
        guard let node, !node.isNull else { return }
        guard case .object(let object) = node.content else {
            throw Self.invalid("\(what) must be an object")
        }
        for member in object.members {
            let name = String(untrusted: member.name)
            guard known?.contains(name.lowercased()) ?? true else {
                throw Self.invalid("unknown field \"\(name)\" in \(what)")
            }
            members[name.lowercased()] = member.value
        }
        for scope in ConsulScope.all { try scope.check(string(scope.field)) }
    }

    /// Whether the field was sent, even as null.
    func has(_ name: String) -> Bool { members[name.lowercased()] != nil }

    subscript(name: String) -> JSONNode? {
        members[name.lowercased()].flatMap { $0.isNull ? nil : $0 }
    }

    func bytes(_ name: String) throws(ConsulError) -> [UInt8]? {
        guard let node = self[name] else { return nil }
        return try Self.bytes(node, name)
    }

    func string(_ name: String) throws(ConsulError) -> String? {
        try bytes(name).map { String(untrusted: $0) }
    }

    func unsigned(_ name: String) throws(ConsulError) -> UInt64? {
        guard let node = self[name] else { return nil }
        guard case .number(let digits) = node.content,
            let number = UInt64(String(decoding: digits, as: UTF8.self))
        else { throw Self.invalid("\(name) must be an unsigned 64-bit integer") }
        return number
    }

    func strings(_ name: String) throws(ConsulError) -> [String] {
        try Self.elements(self[name], name).map { node throws(ConsulError) in
            String(untrusted: try Self.bytes(node, "each element of \(name)"))
        }
    }

    static func elements(_ node: JSONNode?, _ what: String) throws(ConsulError) -> [JSONNode] {
        guard let node, !node.isNull else { return [] }
        guard case .array(let elements) = node.content else {
            throw invalid("\(what) must be a list")
        }
        return elements
    }

    private static func bytes(_ node: JSONNode, _ what: String) throws(ConsulError) -> [UInt8] {
        guard case .string(let bytes) = node.content else {
            throw invalid("\(what) must be a string")
        }
        return bytes
    }
}

extension JSONNode {
    fileprivate var isNull: Bool { if case .null = content { true } else { false } }
}
