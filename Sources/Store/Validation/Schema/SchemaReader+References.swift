import MartletJSONCoding
import MartletTextDecoding

/// The identifiers and references of a schema. A reference may point to a subschema that is parsed
/// later.
struct SchemaReferences {
    /// A schema with its own base URI.
    struct Resource {
        let uri: [UInt8]
        let node: JSONNode
    }

    struct Reference {
        let keyword: String
        let from: Schema.Part
        let to: JSONNode
        let base: Resource
    }

    /// An anchor's name is unique within its resource.
    struct Anchor: Hashable {
        let resourceOffset: Int
        let name: [UInt8]
    }

    /// The innermost resource that contains the subschema being parsed.
    var base: Resource
    var all: [Reference] = []
    var resources: [[UInt8]: Resource] = [:]
    var resourcesByOffset: [Int: Resource] = [:]
    var anchors: [Anchor: JSONNode] = [:]
    /// The dynamic anchors by name. `$recursiveAnchor` has the empty name.
    var dynamicAnchors: [[UInt8]: [(node: JSONNode, resource: Resource)]] = [:]

    init(root: JSONNode) { base = Resource(uri: [], node: root) }
}

extension SchemaReader {
    private typealias Target = (node: JSONNode, resource: SchemaReferences.Resource)

    mutating func noteIdentifiers(_ node: JSONNode) throws(ValidationError) {
        func anchor(_ name: [UInt8]) {
            let offset = references.base.node.range.lowerBound
            references.anchors[SchemaReferences.Anchor(resourceOffset: offset, name: name)] = node
        }
        let isRoot = node.range == root.range
        if let idNode = node[draft.idKeyword], case .string(let id) = idNode.content {
            let (path, fragment) = URIReference.split(id)
            if !path.isEmpty {
                let uri = URIReference.resolve(path, against: references.base.uri)
                guard isRoot || uri.count <= ValidationLimits.uriBytes else {
                    throw idNode.expected("a URI of at most \(ValidationLimits.uriBytes) bytes")
                }
                references.base = SchemaReferences.Resource(uri: uri, node: node)
                references.resourcesByOffset[node.range.lowerBound] = references.base
                if references.resources[uri] == nil { references.resources[uri] = references.base }
            }
            if !fragment.isEmpty { anchor(fragment) }
        }
        if case .string(let name)? = node["$anchor"]?.content { anchor(name) }
        if draft == .draft2020, case .string(let name)? = node["$dynamicAnchor"]?.content {
            anchor(name)
            references.dynamicAnchors[name, default: []].append((node, references.base))
        }
        if draft == .draft2019, case .bool(true)? = node["$recursiveAnchor"]?.content,
            node.range == references.base.node.range
        {
            references.dynamicAnchors[[], default: []].append((node, references.base))
        }
    }

    mutating func noteReferences(_ object: JSONNode.Object, of part: Schema.Part) {
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"]
        where SchemaDraft.keywords[keyword]?.contains(draft) == true {
            guard let to = object[keyword] else { continue }
            references.all.append(
                SchemaReferences.Reference(
                    keyword: keyword, from: part, to: to, base: references.base))
        }
    }

    mutating func connectReferences() throws(ValidationError) {
        var index = 0
        // Reading a target can add references.
        while index < references.all.count {
            let reference = references.all[index]
            index += 1
            let target = try target(of: reference)
            references.base = target.resource
            let part = try readPart(target.node)
            // The unevaluated keywords depend on all others, and stay last.
            let position =
                parts[reference.from].firstIndex {
                    if case .unevaluated = $0 { true } else { false }
                }
                ?? parts[reference.from].count
            parts[reference.from].insert(.together(.all([part])), at: position)
        }
    }

    private mutating func target(of reference: SchemaReferences.Reference) throws(ValidationError)
        -> Target
    {
        let offset = reference.to.range.lowerBound
        let text = try reference.to.string("a string such as \"#/$defs/name\"")
        let (resource, fragment) = try locate(text, from: reference.base, at: offset)
        var found: Target?
        if fragment.isEmpty || fragment.first == UInt8(ascii: "/") {
            found = follow(pointer: fragment, in: resource)
        } else {
            let anchor = SchemaReferences.Anchor(
                resourceOffset: resource.node.range.lowerBound, name: fragment)
            found = references.anchors[anchor].map { ($0, resource) }
        }
        switch found?.node.content {
        case .object?, .bool?: break
        case nil, .null?, .number?, .string?, .array?: found = nil
        }
        guard let found else {
            throw ValidationError("the reference does not point to a schema", at: offset)
        }
        guard reference.keyword != "$ref" else { return found }
        // The outermost resource with the anchor takes precedence. That is known in advance only
        // if it is the root, or the only one.
        let candidates = references.dynamicAnchors[fragment] ?? []
        guard candidates.count > 1,
            candidates.contains(where: { $0.node.range == found.node.range })
        else { return found }
        guard let outermost = candidates.first(where: { $0.resource.node.range == root.range })
        else {
            throw ValidationError(
                "the target of this \(reference.keyword) depends on the evaluation path, which is "
                    + "not supported; write $ref", at: offset)
        }
        return outermost
    }

    /// The resource and the fragment that a reference names.
    private mutating func locate(
        _ text: [UInt8], from base: SchemaReferences.Resource, at offset: Int
    ) throws(ValidationError) -> (SchemaReferences.Resource, [UInt8]) {
        // Stored rules can have the root's $id as a literal prefix of a "#".
        if draft == .draft2020, base.node.range == root.range {
            var rest = text[...]
            if case .string(let id)? = root["$id"]?.content, rest.starts(with: id) {
                rest = rest.dropFirst(id.count)
            }
            if rest.first == UInt8(ascii: "#") { return (base, Array(rest.dropFirst())) }
        }
        let (path, fragment) = URIReference.split(text)
        guard !path.isEmpty else { return (base, fragment) }
        guard base.uri.count <= ValidationLimits.uriBytes,
            let resource = references.resources[URIReference.resolve(path, against: base.uri)]
        else {
            throw ValidationError(
                "a reference must point into this schema, such as #/$defs/name; copy the "
                    + "other schema into $defs", at: offset)
        }
        return (resource, fragment)
    }

    /// Follows a JSON Pointer (RFC 6901) in a URI fragment.
    private func follow(pointer: [UInt8], in resource: SchemaReferences.Resource) -> Target? {
        var target: Target = (resource.node, resource)
        for step in pointer.split(separator: 0x2f, omittingEmptySubsequences: false).dropFirst() {
            let name = PercentEncoding.decode(step).replacing("~1".utf8, with: "/".utf8)
                .replacing("~0".utf8, with: "~".utf8)
            switch target.node.content {
            case .object(let object):
                guard let next = object[name] else { return nil }
                target.node = next
            case .array(let elements):
                guard let index = Int(String(decoding: name, as: UTF8.self)),
                    elements.indices.contains(index)
                else { return nil }
                target.node = elements[index]
            case .null, .bool, .number, .string: return nil
            }
            target.resource =
                references.resourcesByOffset[target.node.range.lowerBound] ?? target.resource
        }
        return target
    }

    /// Rejects a schema that applies itself to the same value, which would recurse forever.
    func rejectCycles() throws(ValidationError) {
        let dependencies = parts.map { $0.flatMap(\.partsForSameValue) }
        var dependents = Array(repeating: [Schema.Part](), count: parts.count)
        for (part, others) in dependencies.enumerated() {
            for other in others { dependents[other].append(part) }
        }
        // Topological sort: remove subschemas without remaining dependencies. Any that are left are
        // in a cycle or lead to one.
        var openCounts = dependencies.map(\.count)
        var done = parts.indices.filter { openCounts[$0] == 0 }
        while let part = done.popLast() {
            for other in dependents[part] {
                openCounts[other] -= 1
                if openCounts[other] == 0 { done.append(other) }
            }
        }
        guard let reference = references.all.first(where: { openCounts[$0.from] > 0 }) else {
            return
        }
        throw ValidationError(
            "this reference causes infinite recursion on the same value; move it "
                + "into properties or items",
            at: reference.to.range.lowerBound)
    }
}

extension Schema.Keyword {
    /// The subschemas that apply to the value itself, and not to its elements or properties.
    fileprivate var partsForSameValue: [Schema.Part] {
        guard case .together(let combination) = self else { return [] }
        return switch combination {
        case .all(let parts), .any(let parts), .exactlyOne(let parts): parts
        case .not(let part): [part]
        case .condition(let part, let then, let otherwise):
            [part] + [then, otherwise].compactMap { $0 }
        case .dependent(let members): members.map(\.part)
        }
    }
}
