import MartletGoTemplate

/// sprig's functions for defaults, conversion and reflection.
enum SprigValues {
    /// The value's `reflect.Kind` in Go.
    private static func kind(of value: Value) -> String {
        switch value {
        case .null: "invalid"
        case .list: "slice"
        case .map: "map"
        case .sequence: "chan"
        case .function: "func"
        case .object(let object): object.typeName.hasPrefix("*") ? "ptr" : "struct"
        case .bool, .integer, .unsigned, .float, .text: "\(value.typeName)"
        }
    }

    private static func typeName(of value: Value) -> String {
        value.type.map { "\($0)" } ?? "<nil>"
    }

    static var functions: FunctionTable {
        let fromJSON = Function(.text) { try JSONValues.read($0.text(0)) }
        let copy = Function(.any) { $0.arguments[0] }
        return [
            "default": Function(.any, others: .any) { call in
                call.arguments.count > 1 && call.arguments[1].isTrue
                    ? call.arguments[1] : call.arguments[0]
            },
            "empty": Function(.any) { .bool(!$0.arguments[0].isTrue) },
            "coalesce": Function(others: .any) { $0.arguments.first(where: \.isTrue) ?? .null },
            "all": Function(others: .any) { .bool($0.arguments.allSatisfy(\.isTrue)) },
            "any": Function(others: .any) { .bool($0.arguments.contains(where: \.isTrue)) },
            "ternary": Function(.any, .any, .bool) { call in
                call.arguments[call.arguments[2].isTrue ? 0 : 1]
            },
            "fail": Function(.text) { throw Failure("\($0.string(0))") },
            // No function here mutates a shared map or list, so no copy is needed.
            "deepCopy": copy, "mustDeepCopy": copy,
            "deepEqual": Function(.any, .any) { call in
                .bool(try call.arguments[0].isSame(as: call.arguments[1], call.meter))
            },
            "fromJson": fromJSON, "mustFromJson": fromJSON,
            "toJson": JSONWriter.function(escapesHTML: true, isPretty: false),
            "mustToJson": JSONWriter.function(escapesHTML: true, isPretty: false),
            "toPrettyJson": JSONWriter.function(escapesHTML: true, isPretty: true),
            "mustToPrettyJson": JSONWriter.function(escapesHTML: true, isPretty: true),
            "toRawJson": JSONWriter.function(escapesHTML: false, isPretty: false),
            "mustToRawJson": JSONWriter.function(escapesHTML: false, isPretty: false),
            "typeOf": Function(.any) { .string(typeName(of: $0.arguments[0])) },
            "typeIs": Function(.text, .any) { call in
                .bool(call.string(0) == typeName(of: call.arguments[1]))
            },
            "typeIsLike": Function(.text, .any) { call in
                let name = typeName(of: call.arguments[1])
                return .bool(
                    [name, "*" + name].contains(call.string(0)) || "*" + call.string(0) == name)
            },
            "kindOf": Function(.any) { .string(kind(of: $0.arguments[0])) },
            "kindIs": Function(.text, .any) { call in
                .bool(call.string(0) == kind(of: call.arguments[1]))
            },
            "base": Function(.text) { .text(Paths.base($0.text(0))) },
            "dir": Function(.text) { .text(Paths.directory($0.text(0))) },
            "clean": Function(.text) { .text(Paths.clean($0.text(0))) },
            "ext": Function(.text) { .text(Paths.suffix($0.text(0))) },
            "isAbs": Function(.text) { .bool($0.text(0).first == UInt8(ascii: "/")) },
        ]
    }
}
