import MartletJSONCoding

/// Validates JSON without building a tree, which can take a hundred times the size of the text.
enum JSONText {
    /// Checks that the text is one value without duplicate keys, of at most `maxNodes` nodes.
    static func check(_ text: [UInt8], maxNodes: Int = .max) throws(ValidationError) {
        var reader = JSONReader(text, maxDepth: ValidationLimits.valueDepth)
        var count: Int = 0
        do throws(JSONReader.ParseError) {
            try skip(&reader, counting: &count)
            guard reader.isAtEnd() else { throw reader.fault("unexpected text after the value") }
        } catch {
            throw ValidationError(error)
        }
        guard count <= maxNodes else {
            throw ValidationError(
                "the value has more than \(maxNodes) nodes; split it over several keys")
        }
    }

    private static func skip(_ reader: inout JSONReader, counting count: inout Int)
        throws(JSONReader.ParseError)
    {
        count += 1
        switch try reader.kind() {
        case .null, .bool, .number, .string: try reader.skipValue()
        case .array:
            try reader.readArray { reader throws(JSONReader.ParseError) in
                try skip(&reader, counting: &count)
            }
        case .object:
            var names: Set<[UInt8]> = []
            try reader.readObject { reader, name throws(JSONReader.ParseError) in
                guard names.insert(name).inserted else {
                    throw reader.fault("duplicate property; remove one of them")
                }
                count += 1
                try skip(&reader, counting: &count)
            }
        }
    }
}
