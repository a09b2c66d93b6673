import EtcdWire

/// A message as the `.proto` files describe it.
package struct MessageShape: Sendable {
    /// With its package, as errors name it.
    package let name: String
    /// In the order of their numbers.
    package let fields: [FieldShape]

    init(_ name: String, _ fields: [FieldShape]) {
        self.name = name
        self.fields = fields
    }

    /// Where the field stands in `fields` that JSON calls so: `range_end`, or `rangeEnd`.
    func index(named name: [UInt8]) -> Int? { fields.firstIndex { $0.isNamed(name) } }
}

/// One field of a message. An object, since it is looked at for each value that is written: to copy a
/// structure of texts and lists would count a reference for each of them.
package final class FieldShape: Sendable {
    /// What it holds.
    package enum Kind: Sendable {
        case bytes, string, bool, int64, uint64, uint32
        /// The names of the numbers from 0 on.
        case enumeration([String])
        case message(MessageName)
    }

    /// How many of it there are.
    package enum Rule: Sendable {
        case single
        case list
        /// It counts even when it is zero or empty.
        case optional
        /// At most one of the message's choices is there, and then it counts even when it is empty.
        case choice
    }

    package let number: UInt32
    package let name: String
    package let kind: Kind
    package let rule: Rule
    /// The name in quotation marks, with a colon.
    let label: [UInt8]

    init(_ number: UInt32, _ name: String, _ kind: Kind, _ rule: Rule = .single) {
        self.number = number
        self.name = name
        self.kind = kind
        self.rule = rule
        label = Array("\"\(name)\":".utf8)
    }

    /// Whether that is its name, or the one that JSON makes of it: without underscores, and with a
    /// capital behind each.
    func isNamed(_ other: [UInt8]) -> Bool {
        if name.utf8.elementsEqual(other) { return true }
        var rest = other[...]
        var isRaised = false
        for byte in name.utf8 {
            guard byte != UInt8(ascii: "_") else {
                isRaised = true
                continue
            }
            let isSmall = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
            guard rest.popFirst() == (isRaised && isSmall ? byte - 32 : byte) else { return false }
            isRaised = false
        }
        return rest.isEmpty
    }
}

extension MessageName {
    /// Its fields.
    package var shape: MessageShape { MessageShape.all[rawValue] }
}

extension RPCMethod {
    /// What the method takes and what it answers; nil where the API's `.proto` files don't have it.
    package var messageNames: (request: MessageName, response: MessageName)? {
        Self.messages[path]
    }
}
