import MartletGoTemplate

/// consul-template's functions on lists and maps.
enum CollectionFunctions {
    /// Whether a list contains a value, or a string a substring. Values of different types are
    /// unequal.
    private static func contains(_ whole: Value, _ part: Value) -> Bool {
        switch (whole, part) {
        case (.text(let text), .text(let part)): Strings.contains(text, part)
        case (.list(let list), _):
            list.elements.contains { element in
                switch (element, part) {
                case (.integer(let left, _), .integer(let right, _)): left == right
                case (.float(let left), .float(let right)): left == right
                case (.text(let left), .text(let right)): left == right
                default: false
                }
            }
        default: false
        }
    }

    /// Builds a function that tests each of several values for membership in a list.
    private static func containing(
        _ decide: @escaping ([Value], (Value) -> Bool) -> Bool
    ) -> Function {
        Function(.list(.any), .any) { call in
            let wanted = call.list(0)
            let whole = call.arguments[1]
            try call.meter.spend(wanted.count * (1 + whole.elements.count / 16))
            return .bool(decide(wanted) { contains(whole, $0) })
        }
    }

    private static func number(_ value: Value) throws(Failure) -> Int64 {
        switch value.plain {
        case .integer(let number, _): return number
        case .unsigned(let number, _): return Int64(truncatingIfNeeded: number)
        case .text(let text): return text.isEmpty ? 0 : try Numbers.integer(text)
        default:
            throw Failure("expected an integer, found a value of type \(public: value.typeName)")
        }
    }

    static var functions: FunctionTable {
        [
            "in": Function(.any, .any) { .bool(contains($0.arguments[0], $0.arguments[1])) },
            "contains": Function(.any, .any) { .bool(contains($0.arguments[1], $0.arguments[0])) },
            "containsAll": containing { $0.allSatisfy($1) },
            "containsAny": containing { $0.contains(where: $1) },
            "containsNone": containing { !$0.contains(where: $1) },
            "containsNotAll": containing { !$0.allSatisfy($1) },
            "loop": Function(.any, others: .any) { call in
                try call.checkCount(atMost: 2)
                let first = try number(call.arguments[0])
                guard call.arguments.count > 1 else { return .sequence(0..<max(0, first)) }
                return .sequence(first..<max(first, try number(call.arguments[1])))
            },
            "explodeMap": Function(.textMap) { call in
                try KeyTree.explode(call.map(0).entries.map { ($0.key.value.bytes, $0.value) })
            },
            "mergeMap": Function(.textMap, .textMap) { call in
                .map(try Maps.merge(call.map(0), call.map(1), overrides: false, call.meter))
            },
            "mergeMapWithOverride": Function(.textMap, .textMap) { call in
                .map(try Maps.merge(call.map(0), call.map(1), overrides: true, call.meter))
            },
        ]
    }
}
