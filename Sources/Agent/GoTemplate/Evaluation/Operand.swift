/// A value during evaluation, with the static type information that Go's reflection would have.
struct Operand {
    var value: Value
    /// Whether the value came from a container of `interface {}`. Go's messages then use that type,
    /// and a nil is a stored nil, not a missing value.
    var isBoxed = false

    init(_ value: Value, isBoxed: Bool = false) {
        self.value = value
        self.isBoxed = isBoxed
    }

    /// A missing value: an absent key, or a template without data.
    static var nothing: Operand { Operand(.null) }

    /// The concrete value, as a pipeline passes it on.
    var unboxed: Operand { Operand(value) }

    /// The type name for error messages.
    var typeName: String { isBoxed ? "\(ValueType.any)" : value.typeName }
}
