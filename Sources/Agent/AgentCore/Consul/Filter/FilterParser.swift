import MartletJSONCoding

/// Parses the supported subset of Consul's filter language. `and` binds tighter than `or`.
struct FilterParser {
    private enum Token: Equatable {
        case word(String)
        case quoted(String)
        case symbol(String)
    }

    private static let maxBytes: Int = 4_096
    private static let maxDepth: Int = 32

    private var tokens: ArraySlice<Token>

    static func parse(_ text: String) throws(FilterError) -> Filter {
        guard text.utf8.count <= maxBytes else {
            throw FilterError(cause: "the filter exceeds the limit of \(maxBytes) bytes")
        }
        var parser = FilterParser(tokens: try tokenize(Array(text.utf8))[...])
        let filter = try parser.disjunction(depth: 0)
        guard parser.tokens.isEmpty else { throw parser.expected("and, or, or the end") }
        return filter
    }

    // MARK: - Tokens

    private static func tokenize(_ bytes: [UInt8]) throws(FilterError) -> [Token] {
        var tokens: [Token] = []
        var rest = bytes[...]
        while let byte = rest.first {
            if byte <= 0x20 {
                rest.removeFirst()
            } else if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "`") {
                tokens.append(.quoted(try quoted(&rest)))
            } else if let symbol = ["==", "!=", "(", ")", "[", "]"].first(where: {
                rest.starts(with: $0.utf8)
            }) {
                tokens.append(.symbol(symbol))
                rest.removeFirst(symbol.utf8.count)
            } else {
                let word = rest.prefix { $0 > 0x20 && !"\"`=!()[]".utf8.contains($0) }
                guard !word.isEmpty else { throw FilterError(cause: "compare with == or !=") }
                tokens.append(.word(String(decoding: word, as: UTF8.self)))
                rest.removeFirst(word.count)
            }
        }
        return tokens
    }

    private static func quoted(_ rest: inout ArraySlice<UInt8>) throws(FilterError) -> String {
        if rest.first == UInt8(ascii: "`"), let end = rest.dropFirst().firstIndex(of: rest.first!) {
            defer { rest = rest[(end + 1)...] }
            return String(decoding: rest[..<end].dropFirst(), as: UTF8.self)
        }
        var reader = JSONReader(Array(rest), maxDepth: 1)
        guard let text = try? reader.readString() else {
            throw FilterError(cause: "a string is not closed, or has an invalid escape")
        }
        rest.removeFirst(reader.offset)
        return String(decoding: text, as: UTF8.self)
    }

    private mutating func skip(_ wanted: Token...) -> Bool {
        guard tokens.starts(with: wanted) else { return false }
        tokens.removeFirst(wanted.count)
        return true
    }

    private func expected(_ what: String) -> FilterError {
        switch tokens.first {
        case .word(let text), .quoted(let text), .symbol(let text):
            FilterError(cause: "expected \(what), not \"\(text)\"")
        case nil: FilterError(cause: "expected \(what) at the end")
        }
    }

    // MARK: - Expressions

    private mutating func disjunction(depth: Int) throws(FilterError) -> Filter {
        var alternatives: [Filter] = []
        repeat {
            var conditions: [Filter] = []
            repeat { conditions.append(try term(depth: depth)) } while skip(.word("and"))
            alternatives.append(.all(conditions))
        } while skip(.word("or"))
        return .any(alternatives)
    }

    private mutating func term(depth: Int) throws(FilterError) -> Filter {
        guard depth < Self.maxDepth else {
            throw FilterError(cause: "the filter is nested more than \(Self.maxDepth) levels deep")
        }
        if skip(.word("not")) { return .not(try term(depth: depth + 1)) }
        if skip(.symbol("(")) {
            let filter = try disjunction(depth: depth + 1)
            guard skip(.symbol(")")) else { throw expected(")") }
            return filter
        }
        let next = tokens.dropFirst()
        guard next.first == .word("in") || next.starts(with: [.word("not"), .word("in")]) else {
            return try comparison()
        }
        let text = try value()
        let isNegated = skip(.word("not"))
        tokens.removeFirst()
        return .match(path: try selector(), .contains(text), isNegated: isNegated)
    }

    private mutating func comparison() throws(FilterError) -> Filter {
        let path = try selector()
        for isNegated in [false, true] {
            if skip(.symbol(isNegated ? "!=" : "==")) {
                return .match(path: path, .equals(try value()), isNegated: isNegated)
            }
            if isNegated ? skip(.word("not"), .word("contains")) : skip(.word("contains")) {
                return .match(path: path, .contains(try value()), isNegated: isNegated)
            }
            if isNegated
                ? skip(.word("is"), .word("not"), .word("empty"))
                : skip(.word("is"), .word("empty"))
            {
                return .match(path: path, .isEmpty, isNegated: isNegated)
            }
        }
        throw expected("==, !=, in, contains or is empty")
    }

    private mutating func selector() throws(FilterError) -> [String] {
        guard case .word(let start) = tokens.first else { throw expected("a selector") }
        tokens.removeFirst()
        var path = start.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        while skip(.symbol("[")) {
            path.append(try value())
            guard skip(.symbol("]")) else { throw expected("]") }
            if case .word(let rest) = tokens.first, rest.hasPrefix(".") {
                tokens.removeFirst()
                path += rest.split(separator: ".").map(String.init)
            }
        }
        return path
    }

    private mutating func value() throws(FilterError) -> String {
        switch tokens.first {
        case .word(let text), .quoted(let text):
            tokens.removeFirst()
            return text
        case .symbol, nil: throw expected("a value")
        }
    }
}
