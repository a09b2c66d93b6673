import MartletGoTemplate
import MartletJSONCoding

/// Converts JSON to template values. As in Go, every number becomes a float.
enum JSONValues {
    /// Parses a JSON document.
    static func read(_ text: [UInt8]) throws(Failure) -> Value {
        do throws(JSONReader.ParseError) {
            // Invalid UTF-8 becomes the replacement character.
            let text = Strings.map(text) { $0 }
            return value(
                of: try JSONNode.parse(
                    text, maxDepth: Meter.maxValueDepth, requiring: .finiteNumbers))
        } catch {
            throw Failure("invalid JSON: \(error)")
        }
    }

    private static func value(of node: JSONNode) -> Value {
        switch node.content {
        case .null: .null
        case .bool(let value): .bool(value)
        case .string(let text): .text(text)
        case .number(let literal): .float(Double(String(decoding: literal, as: UTF8.self)) ?? .nan)
        case .array(let elements): .list(List(elements.map(value)))
        case .object(let object):
            .map(
                Map(
                    object.members.map { member -> Map.Entry in
                        (.text(member.name), value(of: member.value))
                    }))
        }
    }
}
