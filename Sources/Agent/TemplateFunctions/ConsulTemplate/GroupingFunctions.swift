import MartletGoTemplate

/// `byTag`, `byPort` and `byMeta`, which group instances.
enum GroupingFunctions {
    private static func group(
        _ value: Value, keys: ValueType, _ keysOfRecord: (Record) throws(Failure) -> [Map.Key]
    ) throws(Failure) -> Value {
        var groups: [Map.Key: [Value]] = [:]
        for element in value.elements {
            guard case .object(let object) = element, let record = object as? Record,
                record["Tags"] != nil
            else { throw Failure("the argument must be the result of service or services") }
            for key in try keysOfRecord(record) { groups[key, default: []].append(element) }
        }
        return .map(
            Map(groups.map { ($0.key, .list(List($0.value))) }, keys: keys, values: .list(.any)))
    }

    /// Joins the metadata values with these names. `|int` zero-pads a value, so that it sorts
    /// numerically.
    private static func key(_ names: String, of record: Record) throws(Failure) -> [Map.Key] {
        guard case .map(let metadata)? = record["ServiceMeta"] else {
            throw Failure("the argument must be the result of service")
        }
        var parts: [String] = []
        for name in names.split(separator: ",") {
            let pieces = name.split(separator: "|")
            let field = pieces.first.map { String($0.filter { $0 != " " }) } ?? ""
            let value = metadata[field].map { String(decoding: $0.bytes, as: UTF8.self) }
            guard pieces.count > 1 else {
                parts.append(value ?? "_no_\(field)_")
                continue
            }
            guard pieces[1] == "int", let number = Int(value ?? "0") else {
                throw Failure(
                    "\(field) is \(Quoting.quote(value ?? "")); only |int is supported, and needs an integer"
                )
            }
            parts.append(String(number, digits: 5))
        }
        return [.text(Array(parts.joined(separator: "_").utf8))]
    }

    static var functions: FunctionTable {
        [
            "byTag": Function(.any) { call in
                try group(call.arguments[0], keys: .text) { record throws(Failure) in
                    (record["Tags"]?.elements ?? []).map { .text($0.bytes) }
                }
            },
            "byPort": Function(.any) { call in
                try group(call.arguments[0], keys: .int) { record throws(Failure) in
                    guard case .integer(let port, _)? = record["Port"] else {
                        throw Failure("the argument must be the result of service")
                    }
                    return [.integer(port)]
                }
            },
            "byMeta": Function(.text, .list(.object(ServiceRecords.instanceType))) { call in
                try group(call.arguments[1], keys: .text) { record throws(Failure) in
                    try key(call.string(0), of: record)
                }
            },
        ]
    }
}
