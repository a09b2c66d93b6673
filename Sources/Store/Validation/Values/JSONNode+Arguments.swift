import MartletJSONCoding

/// Typed accessors for the arguments of keywords and rules. Each throws an error that names the
/// expected type.
extension JSONNode {
    func expected(_ what: String) -> ValidationError {
        ValidationError("expected \(what)", at: range.lowerBound)
    }

    func bool() throws(ValidationError) -> Bool {
        guard case .bool(let value) = content else { throw expected("true or false") }
        return value
    }

    func count() throws(ValidationError) -> Int {
        guard case .number(let text) = content, let count = DecimalNumber(text)?.integer(Int.self),
            count >= 0
        else { throw expected("a non-negative integer") }
        return count
    }

    func bound() throws(ValidationError) -> NumberBounds.Bound {
        guard case .number(let text) = content,
            let bound = NumberBounds.Bound(String(decoding: text, as: UTF8.self))
        else { throw expected("a number") }
        return bound
    }

    func string(_ what: String = "a string") throws(ValidationError) -> [UInt8] {
        guard case .string(let text) = content else { throw expected(what) }
        return text
    }

    func elements() throws(ValidationError) -> [JSONNode] {
        guard case .array(let elements) = content else { throw expected("an array") }
        return elements
    }

    func members() throws(ValidationError) -> [JSONNode.Object.Member] {
        guard case .object(let object) = content else { throw expected("an object") }
        return object.members
    }

    func strings() throws(ValidationError) -> [[UInt8]] {
        try elements().map { (element) throws(ValidationError) in try element.string() }
    }
}
