/// A Go type, to the extent that templates can observe it: in argument checks and error messages.
public indirect enum ValueType: Equatable, Sendable, CustomStringConvertible {
    /// `interface {}`, which accepts any value.
    case any
    /// A boolean.
    case bool
    /// A signed integer.
    case signed(Value.SignedType)
    /// An unsigned integer.
    case unsigned(Value.UnsignedType)
    /// A floating-point number.
    case float
    /// A string.
    case text
    /// A channel of integers.
    case sequence
    /// A slice with this element type.
    case list(ValueType)
    /// A map with these key and value types.
    case map(ValueType, ValueType)
    /// A struct or pointer type, by name.
    case object(String)
    /// A function.
    case function

    /// The default type of integer literals.
    public static let int = signed(.int)
    /// `map[string]interface {}`, the type of a JSON object.
    public static let textMap = map(.text, .any)

    /// The type in Go syntax.
    public var description: String {
        switch self {
        case .any: "interface {}"
        case .bool: "bool"
        case .signed(let type): type.rawValue
        case .unsigned(let type): type.rawValue
        case .float: "float64"
        case .text: "string"
        case .sequence: "<-chan int64"
        case .list(let element): "[]\(element)"
        case .map(let key, let value): "map[\(key)]\(value)"
        case .object(let name): name
        case .function: "func(...)"
        }
    }

    /// The type that a pointer type points to.
    var pointee: ValueType {
        guard case .object(let name) = self, name.hasPrefix("*") else { return self }
        return .object(String(name.dropFirst()))
    }

    /// Whether nil is a valid value of this type.
    var canBeNil: Bool {
        switch self {
        case .any, .sequence, .list, .map, .function: true
        case .object(let name): name.hasPrefix("*")
        case .bool, .signed, .unsigned, .float, .text: false
        }
    }

    /// The type's zero value.
    var zero: Value {
        switch self {
        case .any, .sequence, .object, .function: .null
        case .bool: .bool(false)
        case .signed(let type): .integer(0, as: type)
        case .unsigned(let type): .unsigned(0, as: type)
        case .float: .float(0)
        case .text: .text([])
        case .list(let element): .list(List([], of: element))
        case .map(let key, let value): .map(Map(keys: key, values: value))
        }
    }
}
