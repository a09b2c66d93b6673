import MartletJSONCoding

extension JSONNode {
    /// Reads a value or a schema. Duplicate keys are rejected: parsers disagree on which one wins.
    static func read(_ text: [UInt8]) throws(ValidationError) -> JSONNode {
        do throws(JSONReader.ParseError) {
            return try parse(text, maxDepth: ValidationLimits.valueDepth, requiring: .uniqueKeys)
        } catch {
            throw ValidationError(error)
        }
    }

    /// Returns the JSON path of the node that begins at an offset.
    func path(to offset: Int) -> String {
        var path = ""
        var node = self
        while node.range.lowerBound != offset {
            switch node.content {
            case .array(let elements):
                guard let place = elements.firstIndex(where: { $0.range.contains(offset) }) else {
                    return path
                }
                path += "[\(place)]"
                node = elements[place]
            case .object(let object):
                guard let member = object.members.first(where: { $0.value.range.contains(offset) })
                else { return path }
                path += Self.step(member.name, isFirst: path.isEmpty)
                node = member.value
            case .null, .bool, .number, .string: return path
            }
        }
        return path
    }

    /// Runs `work` on this node, and adds the JSON path to any error that it throws.
    func addingPathToErrors<Result>(
        _ work: (JSONNode) throws(ValidationError) -> Result
    ) throws(ValidationError) -> Result {
        do throws(ValidationError) {
            return try work(self)
        } catch {
            throw ValidationError(error.reason, at: error.offset, path: path(to: error.offset))
        }
    }

    private static func step(_ name: [UInt8], isFirst: Bool) -> String {
        let isWord = name.allSatisfy { byte in
            byte >= 0x80 || 0x30...0x39 ~= byte || 0x61...0x7a ~= byte | 0x20
                || "_-$".utf8.contains(byte)
        }
        guard isWord, !name.isEmpty else { return "[\(MessageText.quoted(name))]" }
        return (isFirst ? "" : ".") + MessageText.excerpt(of: name)
    }
}

/// Equality as in JSON Schema: `1.0` equals `1`, and the order of properties is irrelevant.
extension JSONNode: Hashable {
    package static func == (left: JSONNode, right: JSONNode) -> Bool {
        switch (left.content, right.content) {
        case (.null, .null): true
        case (.bool(let one), .bool(let other)): one == other
        case (.number(let one), .number(let other)):
            one == other || ExactNumber(one) == ExactNumber(other)
        case (.string(let one), .string(let other)): one == other
        case (.array(let one), .array(let other)): one == other
        case (.object(let one), .object(let other)):
            one.members.count == other.members.count
                && one.members.allSatisfy { other[$0.name] == $0.value }
        case (.null, _), (.bool, _), (.number, _), (.string, _), (.array, _), (.object, _): false
        }
    }

    package func hash(into hasher: inout Hasher) {
        switch content {
        case .null: hasher.combine(0)
        case .bool(let value): hasher.combine(value)
        case .number(let text): hasher.combine(ExactNumber(text))
        case .string(let text): hasher.combine(text)
        case .array(let elements): hasher.combine(elements)
        case .object(let object):
            // Combine the properties with XOR, so that their order does not matter.
            var sum = 0
            for member in object.members {
                var one = hasher
                one.combine(member.name)
                one.combine(member.value)
                sum ^= one.finalize()
            }
            hasher.combine(sum)
        }
    }
}
