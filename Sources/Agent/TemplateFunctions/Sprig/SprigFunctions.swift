import MartletGoTemplate

/// The functions of the sprig library, which consul-template provides with the prefix `sprig_`.
/// They coerce almost any value to a string or number.
struct SprigFunctions {
    /// The prefix of their names in consul-template.
    static let prefix = "sprig_"

    let data: any TemplateData

    /// The functions by their unprefixed names.
    var table: FunctionTable {
        FunctionTable(joining: [
            SprigStrings.functions, SprigStrings.expressions, SprigWords.functions,
            SprigNumbers.functions,
            SprigLists.functions, SprigMaps.functions, SprigValues.functions,
            SprigTimes(data: data).table,
            ["env": Function(.text) { .text(data.environment($0.string(0)) ?? []) }],
        ])
    }
}

extension Value {
    /// Whether two values are deeply equal in type and contents.
    func isSame(as other: Value, _ meter: Meter) throws(Failure) -> Bool {
        try meter.spend(1)
        switch (self, other) {
        case (.null, .null): return true
        case (.bool(let left), .bool(let right)): return left == right
        case (.integer(let left, let first), .integer(let right, let second)):
            return left == right && first == second
        case (.unsigned(let left, let first), .unsigned(let right, let second)):
            return left == right && first == second
        case (.float(let left), .float(let right)): return left == right
        case (.text(let left), .text(let right)): return left == right
        case (.list(let left), .list(let right)):
            guard left.elementType == right.elementType,
                left.elements.count == right.elements.count
            else { return false }
            for (first, second) in zip(left.elements, right.elements) {
                guard try first.isSame(as: second, meter) else { return false }
            }
            return true
        case (.map(let left), .map(let right)):
            guard left.entries.count == right.entries.count else { return false }
            for (first, second) in zip(left.entries, right.entries) {
                guard first.key == second.key, try first.value.isSame(as: second.value, meter)
                else {
                    return false
                }
            }
            return true
        case (.object(let left), .object(let right)): return left === right
        default: return false
        }
    }
}
