import MartletGoTemplate

/// confd's string and number functions. Most are from Go's standard library, and take the string
/// first.
enum ConfdStringFunctions {
    static var functions: FunctionTable { FunctionTable(joining: [texts, values, numbers]) }

    private static var texts: FunctionTable {
        [
            "base": Function(.text) { .text(Paths.base($0.text(0))) },
            "dir": Function(.text) { .text(Paths.directory($0.text(0))) },
            "split": Function(.text, .text) { .texts(Strings.split($0.text(0), by: $0.text(1))) },
            "join": Function(.list(.text), .text) { call in
                .text(Strings.join(call.list(0).map(\.bytes), call.text(1)))
            },
            "replace": Function(.text, .text, .text, .int) { call in
                .text(
                    try Strings.replace(
                        call.text(0), call.text(1), by: call.text(2), count: Int(call.integer(3)),
                        call.meter))
            },
            "contains": Function(.text, .text) { .bool(Strings.contains($0.text(0), $0.text(1))) },
            "trimSuffix": Function(.text, .text) { call in
                .text(Strings.removeSuffix(call.text(1), of: call.text(0)))
            },
            "trimPrefix": Function(.text, .text) { call in
                .text(Strings.removePrefix(call.text(1), of: call.text(0)))
            },
            // Unlike in consul-template, the input string is the middle argument.
            "regexReplaceAll": Function(.text, .text, .text) { call in
                let expression = try MeteredExpression(call.text(0), call.meter)
                return .text(try expression.replaceAll(in: call.text(1), by: call.text(2)))
            },
        ]
    }

    /// Builds a map from alternating keys and values.
    private static var map: Function {
        Function(others: .any) { call in
            guard call.arguments.count % 2 == 0 else {
                throw Failure("the last key has no value; pass keys and values in pairs")
            }
            var entries: [Map.Entry] = []
            for place in stride(from: 0, to: call.arguments.count, by: 2) {
                guard case .text(let name) = call.arguments[place] else {
                    throw Failure(
                        "map keys must be strings; put quotes around \(call.arguments[place].name)")
                }
                entries.append((.text(name), call.arguments[place + 1]))
            }
            return .map(Map(entries))
        }
    }

    private static var values: FunctionTable {
        [
            "json": Function(.text) { call in
                switch try JSONValues.read(call.text(0)) {
                case .map(let map): return .map(map)
                case .null: return .map(Map())
                case let other:
                    throw Failure(
                        "expected a JSON object, found \(other.name); use jsonArray for an array")
                }
            },
            "jsonArray": Function(.text) { call in
                switch try JSONValues.read(call.text(0)) {
                case .list(let list): return .list(list)
                case .null: return .list(List([]))
                case let other:
                    throw Failure(
                        "expected a JSON array, found \(other.name); use json for an object")
                }
            },
            "map": map, "dict": map,
            "parseBool": Function(.text) { .bool(try Numbers.bool($0.text(0))) },
            "atoi": Function(.text) { .integer(try Numbers.integer($0.text(0))) },
            // These reorder their argument in place. As in confd, `reverse` ignores the result of
            // `gets`, because of its type, until it has been sorted.
            "reverse": Function(.any) { call in
                if case .list(let list) = call.arguments[0],
                    list.elementType != KeyFunctions.pairType
                {
                    list.reorder { $0.reverse() }
                }
                return call.arguments[0]
            },
            "sortByLength": Function(.list(.text)) { call in
                sort(call) { $0.bytes.count }
                return call.arguments[0]
            },
            "sortKVByLength": Function(.any) { call in
                sort(call) { element in
                    if case .object(let pair as Record) = element {
                        pair["Key"]?.bytes.count ?? 0
                    } else {
                        0
                    }
                }
                return .list(List(call.list(0)))
            },
        ]
    }

    private static func sort(_ call: Function.Call, by length: (Value) -> Int) {
        if case .list(let list) = call.arguments[0] {
            list.reorder { $0.sort { length($0) < length($1) } }
        }
    }

    private static func calculation(_ operation: Arithmetic.Operation) -> Function {
        Function(.int, .int) { call in
            .integer(try Arithmetic.integer(operation, call.integer(0), call.integer(1)))
        }
    }

    private static var numbers: FunctionTable {
        [
            "add": calculation(.add), "sub": calculation(.subtract), "mul": calculation(.multiply),
            "div": calculation(.divide), "mod": calculation(.modulo),
            "seq": Function(.int, .int) { call in
                let first = call.integer(0)
                let last = call.integer(1)
                guard first <= last else { return .list(List([], of: .int)) }
                let (count, isTooLong) = last.subtractingReportingOverflow(first)
                try call.meter.spend(isTooLong ? .max : Int(count))
                return .list(List((first...last).map { .integer($0) }, of: .int))
            },
        ]
    }
}

extension Value {
    /// The value with its type, for messages.
    var name: String { "\(Formatter.message(self)) (\(typeName))" }
}
