import EtcdWire

/// A message as the `.proto` files describe it.
package struct MessageShape: Sendable {
    /// The message name including its package, for error messages.
    package let name: String
    /// The fields in field number order.
    package let fields: [FieldShape]

    init(_ name: String, _ fields: [FieldShape]) {
        self.name = name
        self.fields = fields
    }

    /// Returns the index in `fields` for a JSON property name such as `range_end` or `rangeEnd`.
    func index(named name: [UInt8]) -> Int? { fields.firstIndex { $0.isNamed(name) } }
}

/// One field of a message. It is a class because it is accessed for every written value, and
/// copying a struct would retain each of its strings and arrays.
package final class FieldShape: Sendable {
    /// The type of a field's value.
    package enum Kind: Sendable {
        case bytes, string, bool, int64, uint64, uint32
        /// An enum with its case names, indexed by number.
        case enumeration([String])
        case message(MessageName)
    }

    /// The cardinality of a field.
    package enum Cardinality: Sendable {
        case single
        case list
        /// The field is encoded even if it is zero or empty.
        case optional
        /// A field of a oneof. At most one is set, and it is encoded even if it is empty.
        case choice
    }

    package let number: UInt32
    package let name: String
    package let kind: Kind
    package let cardinality: Cardinality
    /// The quoted name followed by a colon.
    let label: [UInt8]

    init(_ number: UInt32, _ name: String, _ kind: Kind, _ rule: Cardinality = .single) {
        self.number = number
        self.name = name
        self.kind = kind
        self.cardinality = rule
        label = Array("\"\(name)\":".utf8)
    }

    /// Returns whether `other` is the field's name, in snake case or in lower camel case.
    func isNamed(_ other: [UInt8]) -> Bool {
        if name.utf8.elementsEqual(other) { return true }
        var rest = other[...]
        var isCapitalized = false
        for byte in name.utf8 {
            guard byte != UInt8(ascii: "_") else {
                isCapitalized = true
                continue
            }
            let isLowercase = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
            guard rest.popFirst() == (isCapitalized && isLowercase ? byte - 32 : byte) else {
                return false
            }
            isCapitalized = false
        }
        return rest.isEmpty
    }
}

extension MessageName {
    /// The description of this message's fields.
    package var shape: MessageShape { MessageShape.all[rawValue] }
}

extension RPCMethod {
    /// The method's request and response messages, or nil if the `.proto` files do not define it.
    package var messageNames: (request: MessageName, response: MessageName)? {
        Self.messages[path]
    }
}
