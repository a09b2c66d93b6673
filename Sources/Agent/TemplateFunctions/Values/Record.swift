import MartletGoTemplate

/// An immutable struct value, such as a key-value pair, an instance or a node.
final class Record: Object {
    let typeName: String
    let fields: [(name: String, value: Value)]
    /// The source of the fields, for functions that need more than a template sees.
    let origin: Any?

    init(_ typeName: String, _ fields: [(name: String, value: Value)], origin: Any? = nil) {
        self.typeName = typeName
        self.fields = fields
        self.origin = origin
    }

    /// A field's value; nil if there is none.
    subscript(name: String) -> Value? { fields.first { $0.name == name }?.value }
}

extension Value {
    /// The value as a record, if it is one of this type.
    func record(_ typeName: String) -> Record? {
        guard case .object(let object) = self, let record = object as? Record,
            record.typeName == typeName
        else { return nil }
        return record
    }
}
