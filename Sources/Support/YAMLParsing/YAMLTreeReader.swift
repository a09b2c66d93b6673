/// Builds trees from libyaml's events, with bounded depth and alias expansion.
package struct YAMLTreeReader {
    /// How aliases and merge keys are treated.
    package enum Mode {
        case resolveAliases
        /// Resolves aliases, and requires unique keys.
        case resolveStrictly
        /// An alias is an error, and `<<` is an ordinary key.
        case rejectAliases
        /// Checks that aliases are defined and keys are unique. Nothing is expanded, and
        /// collections are returned empty, so that a large value needs no large tree.
        case validate
    }

    /// The limit on the nodes that alias expansion may add, against the "billion laughs" attack.
    package static let maxAliasedNodes: Int = 1_000_000
    /// A long scalar is charged as several nodes.
    private static let bytesPerNode: Int = 64

    /// The size of a node with its aliases expanded.
    private struct Extent {
        var nodeCount: Int = 1
        var depth: Int = 0

        mutating func add(child: Extent) {
            nodeCount += child.nodeCount
            depth = max(depth, child.depth + 1)
        }
    }

    private struct Subtree {
        let node: YAMLNode
        let extent: Extent
    }

    private let parser: YAMLParser
    private let maxDepth: Int
    private let maxNodes: Int
    /// The nodes of all documents so far, with their aliases expanded.
    private var nodeCount: Int = 0
    private let mode: Mode
    private var anchors: [String: (tree: Subtree, nodeCount: Int)] = [:]
    private var aliasedNodes: Int = 0
    private var lastSerialNumber: Int = 0
    /// Whether a sequence or mapping has begun. After an error, this distinguishes a broken
    /// document from a text that was never meant as one.
    package private(set) var hasSeenCollection: Bool = false

    /// Reads UTF-8 or, with a byte-order mark, UTF-16. Collections may nest `maxDepth` levels.
    package init(
        _ text: [UInt8], maxDepth: Int, maxNodes: Int = .max, mode: Mode = .resolveAliases
    ) {
        self.maxNodes = maxNodes
        parser = YAMLParser(text)
        self.maxDepth = maxDepth
        self.mode = mode
    }

    /// The root of the next document, or nil at the end. Does not look beyond that root.
    package mutating func nextDocument() throws(YAMLError) -> YAMLNode? {
        guard try beginDocument() else { return nil }
        anchors = [:]
        return try subtree(depth: 0)?.node
    }

    /// Checks the rest of the current document, and ignores any later ones.
    package func expectEndOfDocument() throws(YAMLError) { _ = try parser.next() }

    /// Checks that nothing follows the current document.
    package func expectEndOfText() throws(YAMLError) {
        if try beginDocument() { throw failure(.secondDocument) }
    }

    private func beginDocument() throws(YAMLError) -> Bool {
        var event = try parser.next()
        if case .other = event { event = try parser.next() }
        return if case .startOfDocument = event { true } else { false }
    }

    /// The next node, or nil at the end of the enclosing collection.
    private mutating func subtree(depth: Int) throws(YAMLError) -> Subtree? {
        let event = try parser.next()
        let line = parser.line
        let column = parser.column
        let earlierNodes: Int = nodeCount
        var extent = Extent()
        let content: YAMLNode.Content
        let anchor: String?
        switch event {
        case .end, .startOfDocument, .other: return nil
        case .alias(let name): return try resolve(name, depth: depth)
        case .scalar(let text, let isPlain, let name, let tag):
            try count(nodes: 1)
            anchor = name
            extent.nodeCount += (text.utf8.count + (tag?.utf8.count ?? 0)) / Self.bytesPerNode
            content = .scalar(text, isPlain: isPlain, tag: tag)
        case .startOfList(let name), .startOfMap(let name):
            try count(nodes: 1)
            anchor = name
            hasSeenCollection = true
            guard depth < maxDepth else { throw failure(.tooDeep(limit: maxDepth)) }
            extent.depth = 1
            if case .startOfList = event {
                content = .sequence(try elements(depth: depth + 1, &extent))
            } else {
                content = .mapping(try entries(depth: depth + 1, &extent))
            }
        }
        lastSerialNumber += 1
        let result = Subtree(
            node: YAMLNode(
                content: content, line: line, column: column, serialNumber: lastSerialNumber),
            extent: extent)
        // Defining the anchor only now rules out cycles.
        if let anchor { anchors[anchor] = (result, nodeCount - earlierNodes) }
        return result
    }

    private mutating func count(nodes: Int) throws(YAMLError) {
        nodeCount += nodes
        guard nodeCount <= maxNodes else { throw failure(.tooManyNodes(limit: maxNodes)) }
    }

    private mutating func resolve(_ alias: String, depth: Int) throws(YAMLError) -> Subtree {
        guard mode != .rejectAliases else { throw failure(.aliasNotAllowed) }
        guard let (target, expandedCount) = anchors[alias] else {
            throw failure(.undefinedAlias(alias))
        }
        guard mode != .validate else {
            return Subtree(
                node: YAMLNode(content: .sequence([]), line: parser.line), extent: Extent())
        }
        try count(nodes: expandedCount)
        aliasedNodes += target.extent.nodeCount
        guard aliasedNodes <= Self.maxAliasedNodes else { throw failure(.excessiveAliasing) }
        guard depth + target.extent.depth <= maxDepth else {
            throw failure(.tooDeep(limit: maxDepth))
        }
        return Subtree(
            node: YAMLNode(
                content: target.node.content, line: parser.line, column: parser.column,
                serialNumber: target.node.serialNumber),
            extent: target.extent)
    }

    private mutating func elements(depth: Int, _ extent: inout Extent) throws(YAMLError)
        -> [YAMLNode]
    {
        var elements: [YAMLNode] = []
        while let element = try subtree(depth: depth) {
            extent.add(child: element.extent)
            if mode != .validate { elements.append(element.node) }
        }
        return elements
    }

    private mutating func entries(depth: Int, _ extent: inout Extent) throws(YAMLError) -> [YAMLNode
        .Entry]
    {
        var own: [YAMLNode.Entry] = []
        var merged: [YAMLNode.Entry] = []
        var keys: Set<String> = []
        while let key = try subtree(depth: depth) {
            if mode == .validate || mode == .resolveStrictly, !key.node.isMergeKey,
                let text = key.node.text, !keys.insert(text).inserted
            {
                throw failure(.duplicateKey(text))
            }
            guard let value = try subtree(depth: depth) else { break }
            var valueExtent = value.extent
            if mode == .resolveAliases || mode == .resolveStrictly, key.node.isMergeKey,
                let entries = Self.entries(merging: value.node)
            {
                merged += entries
                // The entries move up into this mapping.
                if case .sequence = value.node.content { valueExtent.depth -= 1 }
                valueExtent.depth -= 1
            } else if mode != .validate {
                own.append(YAMLNode.Entry(key: key.node, value: value.node))
            }
            extent.add(child: key.extent)
            extent.add(child: valueExtent)
        }
        return merged.isEmpty ? own : merged + own
    }

    /// The entries of `<<: value`; nil unless the value is a mapping or a sequence of them.
    /// Earlier mappings take precedence (yaml.org/type/merge.html), so they come last.
    private static func entries(merging value: YAMLNode) -> [YAMLNode.Entry]? {
        let sources = if case .sequence(let elements) = value.content { elements } else { [value] }
        var merged: [YAMLNode.Entry] = []
        for source in sources.reversed() {
            guard case .mapping(let entries) = source.content else { return nil }
            merged += entries.map { YAMLNode.Entry(key: $0.key, value: $0.value, isMerged: true) }
        }
        return merged
    }

    private func failure(_ kind: YAMLError.Kind) -> YAMLError {
        YAMLError(kind: kind, line: parser.line, column: parser.column)
    }
}
