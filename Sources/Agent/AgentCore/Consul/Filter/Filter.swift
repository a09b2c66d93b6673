import MartletJSONCoding

/// A filter expression of Consul's, evaluated on the JSON of one result.
indirect enum Filter: Hashable, Sendable {
    enum Test: Hashable, Sendable {
        case equals(String)
        case contains(String)
        case isEmpty
    }

    case match(path: [String], Test, isNegated: Bool)
    case not(Filter)
    case all([Filter])
    case any([Filter])

    /// Objects whose property names are data.
    private static let maps: Set<String> = [
        "Meta", "NodeMeta", "ServiceMeta", "TaggedAddresses", "ServiceTaggedAddresses",
    ]

    /// The `filter` parameter of a request; nil if there is none.
    ///
    /// - Parameter example: a result in which no list is empty, to reject unknown selectors.
    init?(_ request: ConsulRequest, example: @autoclosure () -> JSON) throws(ConsulError) {
        guard let text = request["filter"] else { return nil }
        do throws(FilterError) {
            self = try FilterParser.parse(text)
            try validate(example())
        } catch {
            throw ConsulError(
                .internalServerError,
                "Failed to create boolean expression evaluator: \(error.cause)")
        }
    }

    func accepts(_ value: JSON) -> Bool {
        switch self {
        case .not(let filter): !filter.accepts(value)
        case .all(let filters): filters.allSatisfy { $0.accepts(value) }
        case .any(let filters): filters.contains { $0.accepts(value) }
        case .match(let path, let test, let isNegated):
            Self.values(at: path[...], in: value).contains { Self.passes($0, test) != isNegated }
        }
    }

    /// A path through a list reaches every element, and a missing key reaches nil.
    private static func values(at path: ArraySlice<String>, in value: JSON) -> [JSON?] {
        guard let name = path.first else { return [value] }
        if case .array(let elements) = value {
            return elements.flatMap { values(at: path, in: $0) }
        }
        guard case .object(let members) = value, let member = members.first(where: { $0.0 == name })
        else { return [nil] }
        return values(at: path.dropFirst(), in: member.1)
    }

    private static func passes(_ value: JSON?, _ test: Test) -> Bool {
        switch (test, value) {
        case (.equals(let text), .string(let value)): value == text
        case (.equals(let text), .integer(let value)): value == Int64(text)
        case (.equals(let text), .bool(let value)): value == Bool(text.lowercased())
        case (.contains(let text), .string(let value)): text.isEmpty || value.contains(text)
        case (.contains(let text), .array(let elements)): elements.contains(.string(text))
        case (.contains(let text), .object(let members)): members.contains { $0.0 == text }
        case (.isEmpty, .string(let value)): value.isEmpty
        case (.isEmpty, .array(let elements)): elements.isEmpty
        case (.isEmpty, .object(let members)): members.isEmpty
        case (.isEmpty, nil): true
        case (.equals, _), (.contains, _), (.isEmpty, _): false
        }
    }

    private func validate(_ example: JSON) throws(FilterError) {
        switch self {
        case .not(let filter): try filter.validate(example)
        case .all(let filters), .any(let filters):
            for filter in filters { try filter.validate(example) }
        case .match(let path, let test, _):
            let known = path.firstIndex(where: Self.maps.contains).map { path[...$0] } ?? path[...]
            let selector = path.joined(separator: ".")
            guard let value = Self.values(at: known, in: example).first ?? nil else {
                throw FilterError(cause: "Selector \"\(selector)\" is not valid")
            }
            guard known.count < path.count || Self.applies(test, to: value) else {
                throw FilterError(cause: "the operator or value does not apply to \"\(selector)\"")
            }
        }
    }

    private static func applies(_ test: Test, to value: JSON) -> Bool {
        switch (test, value) {
        case (_, .string): true
        case (.equals(let text), .integer): Int64(text) != nil
        case (.equals(let text), .bool): Bool(text.lowercased()) != nil
        case (.contains, .array), (.contains, .object), (.isEmpty, .array), (.isEmpty, .object):
            true
        case (.equals, _), (.contains, _), (.isEmpty, _): false
        }
    }
}

struct FilterError: Error, Equatable {
    let cause: String
}
