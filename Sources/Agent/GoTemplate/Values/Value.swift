/// A value in a template.
///
/// Strings are bytes, as in Go, so a key's value reaches the file unchanged even if it is not
/// UTF-8.
public enum Value {
    /// Go's nil; a template prints it as `<no value>`.
    case null
    /// A boolean.
    case bool(Bool)
    /// A signed integer.
    case integer(Int64, as: SignedType = .int)
    /// An unsigned integer.
    case unsigned(UInt64, as: UnsignedType = .uint64)
    /// A floating-point number; JSON's numbers are all of this kind.
    case float(Double)
    /// A string, which is usually UTF-8.
    case text([UInt8])
    /// A slice.
    case list(List)
    /// A map.
    case map(Map)
    /// A lazy range of integers to iterate over, which is a channel in Go.
    case sequence(Range<Int64>)
    /// A struct or pointer with fields or methods.
    case object(any Object)
    /// A function value, for `call`.
    case function(Function)

    /// The signed integer types of Go that occur in templates.
    public enum SignedType: String, Sendable {
        /// The default type of integer literals.
        case int
        /// The result type of parsing and arithmetic functions.
        case int64
    }

    /// The unsigned integer types of Go that occur in templates.
    public enum UnsignedType: String, Sendable {
        /// A byte, which `index` returns for a string.
        case uint8
        /// The type of counts and other small unsigned fields.
        case uint
        /// The result type of parsing functions.
        case uint64
    }

    /// Creates a string value.
    public static func string(_ text: some StringProtocol) -> Value { .text(Array(text.utf8)) }

    /// Creates a value of type `int`.
    public static func int(_ value: Int) -> Value { .integer(Int64(value)) }

    /// Creates a list of strings.
    public static func texts(_ texts: some Sequence<[UInt8]>) -> Value {
        .list(List(texts.map { .text($0) }, of: .text))
    }

    /// The value's Go type; nil for nil.
    public var type: ValueType? {
        switch self {
        case .null: nil
        case .bool: .bool
        case .integer(_, let type): .signed(type)
        case .unsigned(_, let type): .unsigned(type)
        case .float: .float
        case .text: .text
        case .list(let list): .list(list.elementType)
        case .map(let map): .map(map.keyType, map.valueType)
        case .sequence: .sequence
        case .object(let object): .object(object.typeName)
        case .function: .function
        }
    }

    /// The type name for messages, in which nil is `interface {}`.
    package var typeName: String { "\(type ?? .any)" }

    /// The type name without a pointer's `*`.
    var pointeeName: String { "\((type ?? .any).pointee)" }

    /// The nesting depth of lists and maps.
    var depth: Int {
        switch self {
        case .list(let list): list.depth
        case .map(let map): map.depth
        case .null, .bool, .integer, .unsigned, .float, .text, .sequence, .object, .function: 0
        }
    }

    /// The approximate memory size, excluding nested values.
    var size: Int {
        switch self {
        case .text(let text): text.count
        case .list(let list): list.elements.count * MemoryLayout<Value>.stride
        case .map(let map): map.entries.count * MemoryLayout<Map.Entry>.stride
        case .null, .bool, .integer, .unsigned, .float, .sequence, .object, .function: 0
        }
    }

    /// The underlying number of a named numeric type, such as a month; otherwise the value itself.
    package var plain: Value {
        if case .object(let object) = self, let number = object.number { number } else { self }
    }

    /// Converts between integer types; nil if the value or the type is not an integer.
    func converted(to type: ValueType) -> Value? {
        let bits: UInt64
        switch self {
        case .integer(let number, _): bits = UInt64(bitPattern: number)
        case .unsigned(let number, _): bits = number
        case .null, .bool, .float, .text, .list, .map, .sequence, .object, .function: return nil
        }
        switch type {
        case .signed(let type): return .integer(Int64(bitPattern: bits), as: type)
        case .unsigned(let type): return .unsigned(bits, as: type)
        case .any, .bool, .float, .text, .sequence, .list, .map, .object, .function: return nil
        }
    }

    /// Go's truthiness: true unless the value is nil, zero or empty.
    public var isTrue: Bool {
        switch plain {
        case .null: false
        case .bool(let value): value
        case .integer(let value, _): value != 0
        case .unsigned(let value, _): value != 0
        case .float(let value): value != 0
        case .text(let text): !text.isEmpty
        case .list(let list): !list.elements.isEmpty
        case .map(let map): !map.entries.isEmpty
        case .sequence, .object, .function: true
        }
    }
}

/// A value with fields or methods, such as a service instance, a time or the scratch space.
public protocol Object: AnyObject {
    /// The Go type for error messages, such as `*dependency.KeyPair`.
    var typeName: String { get }
    /// The fields, in print order.
    var fields: [(name: String, value: Value)] { get }
    /// The method with this name; nil if there is none.
    func method(_ name: String) -> Function?
    /// The result of its `String` method; nil to print the fields.
    var text: String? { get }
    /// The underlying number, if it is a named numeric type.
    var number: Value? { get }
}

extension Object {
    /// By default, an object has no fields.
    public var fields: [(name: String, value: Value)] { [] }
    /// By default, an object has no methods.
    public func method(_ name: String) -> Function? { nil }
    /// By default, an object prints its fields.
    public var text: String? { nil }
    /// By default, an object is not numeric.
    public var number: Value? { nil }
}

/// A Go slice. It has reference semantics, because some functions reorder their argument in place.
public final class List {
    /// The Go type of the elements.
    public let elementType: ValueType
    /// The elements, in their current order.
    public private(set) var elements: [Value]
    /// The list's methods, by name.
    let methods: [String: Function]
    let depth: Int

    /// Creates a list, optionally with methods.
    public init(
        _ elements: [Value], of type: ValueType = .any, methods: [String: Function] = [:]
    ) {
        self.elements = elements
        elementType = type
        self.methods = methods
        depth = 1 + elements.reduce(0) { max($0, $1.depth) }
    }

    /// Reorders the elements in place.
    public func reorder(_ change: (inout [Value]) -> Void) {
        let count = elements.count
        change(&elements)
        // Adding elements could make the list contain itself.
        precondition(elements.count == count, "reordering must not add or remove elements")
    }
}
