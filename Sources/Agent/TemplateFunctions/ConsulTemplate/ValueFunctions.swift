import MartletGoTemplate

/// consul-template's parsing, serialization and arithmetic functions.
enum ValueFunctions {
    static var functions: FunctionTable { FunctionTable(joining: [parsing, writing, mathematics]) }

    /// Parses a string, or returns the type's empty value for an empty string.
    private static func parse(_ text: [UInt8], or empty: Value, _ read: () throws -> Value) throws
        -> Value
    {
        text.isEmpty ? empty : try read()
    }

    private static var parsing: FunctionTable {
        [
            "parseJSON": Function(.text) { call in
                try parse(call.text(0), or: .map(Map())) { try JSONValues.read(call.text(0)) }
            },
            "parseYAML": Function(.text) { call in
                try parse(call.text(0), or: .map(Map())) {
                    try YAMLReader.read(call.text(0), call.meter)
                }
            },
            "parseBool": Function(.text) { call in
                try parse(call.text(0), or: .bool(false)) { .bool(try Numbers.bool(call.text(0))) }
            },
            "parseInt": Function(.text) { call in
                try parse(call.text(0), or: .integer(0, as: .int64)) {
                    .integer(try Numbers.integer(call.text(0)), as: .int64)
                }
            },
            "parseUint": Function(.text) { call in
                try parse(call.text(0), or: .unsigned(0)) {
                    .unsigned(try Numbers.unsigned(call.text(0)))
                }
            },
            "parseFloat": Function(.text) { call in
                try parse(call.text(0), or: .float(0)) { .float(try Numbers.float(call.text(0))) }
            },
        ]
    }

    private static var writing: FunctionTable {
        [
            "toJSON": JSONWriter.function(escapesHTML: true, isPretty: false),
            "toJSONPretty": JSONWriter.function(escapesHTML: true, isPretty: true),
            "toUnescapedJSON": JSONWriter.function(escapesHTML: false, isPretty: false),
            "toUnescapedJSONPretty": JSONWriter.function(escapesHTML: false, isPretty: true),
            "toYAML": Function(.any) { call in
                .text(Strings.trimSpace(try YAMLWriter.text(of: call.arguments[0], call.meter)))
            },
            "toTOML": Function(.any) { call in
                .text(Strings.trimSpace(try TOMLWriter.text(of: call.arguments[0], call.meter)))
            },
        ]
    }

    /// The operands are reversed: `subtract 2 5` is 3, so that `5 | subtract 2` reads naturally.
    private static func calculation(_ operation: Arithmetic.Operation) -> Function {
        Function(.any, .any) { call in
            try Arithmetic.result(operation, call.arguments[1], call.arguments[0])
        }
    }

    private static var mathematics: FunctionTable {
        [
            "add": calculation(.add), "subtract": calculation(.subtract),
            "multiply": calculation(.multiply), "divide": calculation(.divide),
            "modulo": calculation(.modulo), "minimum": calculation(.minimum),
            "maximum": calculation(.maximum),
        ]
    }
}
