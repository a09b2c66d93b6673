import JSONCoding

/// Typed accessors for the arguments of keywords and rules. Each throws an error that names the
/// expected type.
extension JSONNode {
    func mistake(_ what: String) -> Mistake {
        Mistake("expected \(what)", at: range.lowerBound)
    }

    func bool() throws(Mistake) -> Bool {
        guard case .bool(let value) = content else { throw mistake("true or false") }
        return value
    }

    func count() throws(Mistake) -> Int {
        guard case .number(let text) = content, let count = DecimalNumber(text)?.integer(Int.self),
            count >= 0
        else { throw mistake("a non-negative integer") }
        return count
    }

    func bound() throws(Mistake) -> NumberBounds.Bound {
        guard case .number(let text) = content,
            let bound = NumberBounds.Bound(String(decoding: text, as: UTF8.self))
        else { throw mistake("a number") }
        return bound
    }

    func string(_ what: String = "a string") throws(Mistake) -> [UInt8] {
        guard case .string(let text) = content else { throw mistake(what) }
        return text
    }

    func elements() throws(Mistake) -> [JSONNode] {
        guard case .array(let elements) = content else { throw mistake("an array") }
        return elements
    }

    func members() throws(Mistake) -> [JSONNode.Object.Member] {
        guard case .object(let object) = content else { throw mistake("an object") }
        return object.members
    }

    func strings() throws(Mistake) -> [[UInt8]] {
        try elements().map { (element) throws(Mistake) in try element.string() }
    }
}
