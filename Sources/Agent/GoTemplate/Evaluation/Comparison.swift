/// `eq`, `lt` and the other comparisons. Integers of any type can be compared; other values of
/// different kinds cannot.
enum Comparison {
    private enum Kind {
        case bool, signed, unsigned, float, text
        /// An unordered value, which can be compared only for equality with nil.
        case other
    }

    private static func kind(_ value: Value) -> Kind {
        switch value.plain {
        case .bool: .bool
        case .integer: .signed
        case .unsigned: .unsigned
        case .float: .float
        case .text: .text
        case .null, .list, .map, .sequence, .object, .function: .other
        }
    }

    /// Whether the first value equals any of the others.
    static func equals(_ arguments: [Operand]) throws(Failure) -> Bool {
        guard arguments.count > 1 else { throw Failure("missing argument for comparison") }
        let first = arguments[0].value
        for other in arguments.dropFirst() where try equals(first, other.value) { return true }
        return false
    }

    private static func equals(_ left: Value, _ right: Value) throws(Failure) -> Bool {
        switch (left.plain, right.plain) {
        case (.bool(let left), .bool(let right)): return left == right
        case (.integer(let left, _), .integer(let right, _)): return left == right
        case (.unsigned(let left, _), .unsigned(let right, _)): return left == right
        case (.integer(let left, _), .unsigned(let right, _)): return left == right
        case (.unsigned(let left, _), .integer(let right, _)): return left == right
        case (.float(let left), .float(let right)): return left == right
        case (.text(let left), .text(let right)): return left == right
        case (.null, .null): return true
        case (.null, _), (_, .null): return false
        case (.object(let left), .object(let right)): return left === right
        default:
            guard let leftType = left.type, let rightType = right.type else { return false }
            guard kind(left) == .other, kind(right) == .other else {
                throw Failure(
                    "incompatible types for comparison: \(public: leftType) and \(public: rightType)"
                )
            }
            guard leftType.isSameKind(as: rightType) else {
                throw Failure(
                    "non-comparable types \(Formatter.message(left, verb: "s")): \(public: leftType), "
                        + "\(public: rightType): \(Formatter.message(right))")
            }
            throw Failure(
                "non-comparable type \(Formatter.message(right, verb: "s")): \(public: rightType)")
        }
    }

    /// Whether the first value is less than the second.
    static func isLess(_ arguments: [Operand]) throws(Failure) -> Bool {
        let left = arguments[0].value.plain
        let right = arguments[1].value.plain
        guard kind(left) != .other, kind(right) != .other else {
            throw Failure("invalid type for comparison")
        }
        switch (left, right) {
        case (.integer(let left, _), .integer(let right, _)): return left < right
        case (.unsigned(let left, _), .unsigned(let right, _)): return left < right
        case (.integer(let left, _), .unsigned(let right, _)): return left < right
        case (.unsigned(let left, _), .integer(let right, _)): return left < right
        case (.float(let left), .float(let right)): return left < right
        case (.text(let left), .text(let right)): return left.lexicographicallyPrecedes(right)
        case (.bool, .bool): throw Failure("invalid type for comparison")
        default:
            throw Failure(
                "incompatible types for comparison: \(public: left.typeName) and \(public: right.typeName)"
            )
        }
    }

    /// Whether the first value is less than or equal to the second.
    static func isLessOrEqual(_ arguments: [Operand]) throws(Failure) -> Bool {
        if try isLess(arguments) { return true }
        return try equals(arguments)
    }
}

extension ValueType {
    /// Whether both types are lists, both are maps, and so on.
    fileprivate func isSameKind(as other: ValueType) -> Bool {
        switch (self, other) {
        case (.list, .list), (.map, .map), (.object, .object), (.function, .function),
            (.sequence, .sequence):
            true
        default: self == other
        }
    }
}
