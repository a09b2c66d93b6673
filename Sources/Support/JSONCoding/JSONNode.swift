/// A parsed JSON value with its position in the source text.
package struct JSONNode: Sendable {
    package enum Content: Sendable {
        case null
        case bool(Bool)
        /// The literal, unconverted.
        case number(ArraySlice<UInt8>)
        /// UTF-8 bytes, because `String` equates different encodings of `é`.
        case string([UInt8])
        case array([JSONNode])
        case object(Object)
    }

    /// A restriction beyond RFC 8259.
    package enum Requirement: Sendable {
        case uniqueKeys
        /// Every number fits a `Double`.
        case finiteNumbers
    }

    package let content: Content
    /// Byte offsets in the source text.
    package let range: Range<Int>

    package init(content: Content, range: Range<Int>) {
        self.content = content
        self.range = range
    }

    /// Parses a text that holds exactly one value.
    package static func parse(
        _ text: [UInt8], maxDepth: Int, requiring requirement: Requirement? = nil
    ) throws(JSONReader.ParseError) -> JSONNode {
        var reader = JSONReader(text, maxDepth: maxDepth)
        let node = try parse(&reader, requirement)
        guard reader.isAtEnd() else { throw reader.fault("unexpected text after the value") }
        return node
    }

    private static func parse(
        _ reader: inout JSONReader, _ requirement: Requirement?
    ) throws(JSONReader.ParseError) -> JSONNode {
        let kind = try reader.kind()
        let start = reader.offset
        let content: Content
        switch kind {
        case .null:
            _ = try reader.skipNull()
            content = .null
        case .bool: content = .bool(try reader.readBool())
        case .number:
            let literal = try reader.readNumber()
            if requirement == .finiteNumbers,
                Double(String(decoding: literal, as: UTF8.self))?.isFinite != true
            {
                throw reader.fault("the number is too large", at: start)
            }
            content = .number(literal)
        case .string: content = .string(try reader.readString())
        case .array:
            var elements: [JSONNode] = []
            try reader.readArray { reader throws(JSONReader.ParseError) in
                elements.append(try parse(&reader, requirement))
            }
            content = .array(elements)
        case .object:
            var object = Object()
            try reader.readObject { reader, name throws(JSONReader.ParseError) in
                if requirement == .uniqueKeys, object[name] != nil {
                    throw reader.fault("duplicate property; remove one of them")
                }
                object.append(name, try parse(&reader, requirement))
            }
            content = .object(object)
        }
        return JSONNode(content: content, range: start..<reader.offset)
    }
}

extension JSONNode {
    /// The properties of an object in source order. Lookup finds the last of duplicate keys.
    package struct Object: Sendable {
        /// One property.
        package struct Member: Sendable {
            package let name: [UInt8]
            package let value: JSONNode
        }

        /// Larger objects get an index.
        private static let maxUnindexedCount: Int = 16

        package private(set) var members: [Member] = []
        private var index: [[UInt8]: Int] = [:]

        package init() {}

        package mutating func append(_ name: [UInt8], _ value: JSONNode) {
            members.append(Member(name: name, value: value))
            if members.count == Self.maxUnindexedCount + 1 {
                for (position, member) in members.enumerated() { index[member.name] = position }
            } else if members.count > Self.maxUnindexedCount {
                index[name] = members.count - 1
            }
        }

        package subscript(name: [UInt8]) -> JSONNode? { name.withUnsafeBufferPointer(value) }

        package subscript(name: String) -> JSONNode? {
            var name: String = name
            return name.withUTF8(value)
        }

        private func value(named name: UnsafeBufferPointer<UInt8>) -> JSONNode? {
            let position: Int? =
                members.count > Self.maxUnindexedCount
                ? index[Array(name)]
                : members.indices.last {
                    members[$0].name.count == name.count && members[$0].name.elementsEqual(name)
                }
            return position.map { members[$0].value }
        }
    }
}
