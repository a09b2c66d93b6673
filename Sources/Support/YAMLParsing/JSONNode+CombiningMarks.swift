import JSONCoding
import TextDecoding

extension JSONNode {
    /// Applies the bound of `CombiningMarks` to all names and strings. A check of the source text
    /// would miss escaped marks.
    package func checkingCombiningMarks() throws(JSONReader.ParseError) -> JSONNode {
        var unchecked: [JSONNode] = [self]
        while let node = unchecked.popLast() {
            var texts: [[UInt8]] = []
            switch node.content {
            case .string(let text): texts = [text]
            case .array(let elements): unchecked += elements
            case .object(let object):
                texts = object.members.map(\.name)
                unchecked += object.members.map(\.value)
            case .null, .bool, .number: break
            }
            if texts.contains(where: CombiningMarks.areExcessive) {
                throw JSONReader.ParseError(
                    "found \(CombiningMarks.excess)", offset: node.range.lowerBound)
            }
        }
        return self
    }
}
