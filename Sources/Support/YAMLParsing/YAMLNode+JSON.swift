import MartletJSONCoding
import MartletTextDecoding

extension YAMLNode {
    /// Reads JSON into the same tree. libyaml cannot: it rejects surrogate pairs and long keys.
    package static func parseJSON(
        _ text: [UInt8], maxDepth: Int, requiring requirement: JSONNode.Requirement? = nil
    ) throws(JSONReader.ParseError) -> YAMLNode {
        var line = 1
        var offset = 0
        func scalar(_ bytes: some Collection<UInt8>, isPlain: Bool) throws(JSONReader.ParseError)
            -> Content
        {
            do { return .scalar(try UntrustedText.decode(bytes), isPlain: isPlain, tag: nil) } catch
            {
                throw JSONReader.ParseError("found \(error)", offset: offset)
            }
        }
        func entry(_ member: JSONNode.Object.Member) throws(JSONReader.ParseError) -> Entry {
            let value = try convert(member.value)
            let key = YAMLNode(content: try scalar(member.name, isPlain: false), line: value.line)
            return Entry(key: key, value: value)
        }
        func convert(_ node: JSONNode) throws(JSONReader.ParseError) -> YAMLNode {
            line += text[offset..<node.range.lowerBound].count { $0 == 0x0a }
            offset = node.range.lowerBound
            let firstLine = line
            let content: Content =
                switch node.content {
                case .null, .bool, .number: try scalar(text[node.range], isPlain: true)
                case .string(let bytes): try scalar(bytes, isPlain: false)
                case .array(let elements): .sequence(try elements.map(convert))
                case .object(let object): .mapping(try object.members.map(entry))
                }
            return YAMLNode(content: content, line: firstLine)
        }
        let root: JSONNode = try .parse(text, maxDepth: maxDepth, requiring: requirement)
        return try convert(root)
    }
}
