import MartletGoTemplate

/// sprig's list functions. They return new lists and do not modify their arguments.
enum SprigLists {
    private static func elements(_ value: Value) throws(Failure) -> [Value] {
        guard case .list(let list) = value else {
            throw Failure("expected a list, found a value of type \(public: value.typeName)")
        }
        return list.elements
    }

    /// Builds a function whose only argument is a list.
    private static func changing(
        _ change: @escaping ([Value], Meter) throws(Failure) -> Value
    ) -> Function {
        Function(.any) { try change(try elements($0.arguments[0]), $0.meter) }
    }

    private static func contains(
        _ list: [Value], _ value: Value, _ meter: Meter
    ) throws(Failure) -> Bool {
        for element in list where try element.isSame(as: value, meter) { return true }
        return false
    }

    private static func unique(_ list: [Value], _ meter: Meter) throws(Failure) -> Value {
        var unique: [Value] = []
        for element in list where try !contains(unique, element, meter) { unique.append(element) }
        return .list(List(unique))
    }

    private static func part(_ call: Function.Call) throws(Failure) -> Value {
        try call.checkCount(atMost: 3)
        let list = try elements(call.arguments[0])
        guard !list.isEmpty else { return .null }
        let start = call.arguments.count > 1 ? SprigNumbers.integer(call.arguments[1]) : 0
        let end =
            call.arguments.count > 2 ? SprigNumbers.integer(call.arguments[2]) : Int64(list.count)
        guard start >= 0, start <= end, end <= list.count else {
            throw Failure(
                "the range \(start) to \(end) is out of bounds for a list of \(list.count) elements"
            )
        }
        return .list(List(Array(list[Int(start)..<Int(end)])))
    }

    private static func chunks(_ call: Function.Call) throws(Failure) -> Value {
        let list = try elements(call.arguments[1])
        let size = call.integer(0)
        guard size > 0 else { throw Failure("the chunk size must be at least 1") }
        let step = Int(min(size, Int64(max(1, list.count))))
        let parts = stride(from: 0, to: list.count, by: step).map { start in
            Value.list(List(Array(list[start..<min(start + step, list.count)])))
        }
        return .list(List(parts, of: .list(.any)))
    }

    /// The functions that also have a `must` variant. Both are identical, because errors are never
    /// suppressed here.
    private static var common: FunctionTable {
        [
            "append": Function(.any, .any) { call in
                .list(List(try elements(call.arguments[0]) + [call.arguments[1]]))
            },
            "prepend": Function(.any, .any) { call in
                .list(List([call.arguments[1]] + (try elements(call.arguments[0]))))
            },
            "first": changing { list, _ throws(Failure) in list.first ?? .null },
            "last": changing { list, _ throws(Failure) in list.last ?? .null },
            "rest": changing { list, _ throws(Failure) in .list(List(Array(list.dropFirst()))) },
            "initial": changing { list, _ throws(Failure) in .list(List(Array(list.dropLast()))) },
            "reverse": changing { list, _ throws(Failure) in .list(List(list.reversed())) },
            "compact": changing { list, _ throws(Failure) in .list(List(list.filter(\.isTrue))) },
            "uniq": changing(unique),
            "without": Function(.any, others: .any) { call in
                let others = Array(call.arguments.dropFirst())
                return .list(
                    List(
                        try elements(call.arguments[0]).filter {
                            try !contains(others, $0, call.meter)
                        }))
            },
            "has": Function(.any, .any) { call in
                guard call.arguments[1].type != nil else { return .bool(false) }
                return .bool(
                    try contains(try elements(call.arguments[1]), call.arguments[0], call.meter))
            },
            "slice": Function(.any, others: .any, body: part),
            "chunk": Function(.int, .any, body: chunks),
        ]
    }

    static var functions: FunctionTable {
        var table: FunctionTable = [
            "list": Function(others: .any) { .list(List($0.arguments)) },
            "tuple": Function(others: .any) { .list(List($0.arguments)) },
            "concat": Function(others: .any) { call in
                .list(List(try call.arguments.flatMap { try elements($0) }))
            },
            "sortAlpha": Function(.any) { call in
                .texts(
                    SprigStrings.texts(call.arguments[0], call.meter)
                        .sorted { $0.lexicographicallyPrecedes($1) })
            },
        ]
        for (name, function) in common {
            table[name] = function
            table["must" + name.prefix(1).uppercased() + name.dropFirst()] = function
        }
        table["push"] = table["append"]
        table["mustPush"] = table["append"]
        return table
    }
}
