import MartletGoTemplate

/// Converts key-value pairs to consul-template's types.
enum StoredPairs {
    private static let typeName = "*dependency.KeyPair"
    static let listType = ValueType.list(.object(typeName))

    /// A pair with `key` as its relative key.
    static func value(of pair: StoredPair, key: [UInt8]) -> Value {
        .object(
            Record(
                typeName,
                [
                    ("Path", .text(pair.key)), ("Key", .text(key)), ("Value", .text(pair.value)),
                    ("CreateIndex", .unsigned(pair.creationRevision)),
                    ("ModifyIndex", .unsigned(pair.modificationRevision)),
                    ("LockIndex", .unsigned(pair.lockIndex)), ("Flags", .unsigned(pair.flags)),
                    ("Session", .string(pair.session)),
                ], origin: pair))
    }

    static func list(_ pairs: [Value]) -> Value {
        .list(List(pairs, of: .object(typeName)))
    }

    /// Groups pairs by the first segment of their key, and then by the rest.
    private static func byKey(_ pairs: [Value]) -> Value {
        var groups: [[UInt8]: [Map.Entry]] = [:]
        for value in pairs {
            guard let record = value.record(typeName), let pair = record.origin as? StoredPair,
                let key = record["Key"]?.bytes, let slash = key.firstIndex(of: UInt8(ascii: "/"))
            else { continue }
            let rest = Array(key[(slash + 1)...])
            guard !rest.isEmpty else { continue }
            groups[Array(key[..<slash]), default: []].append(
                (.text(rest), Self.value(of: pair, key: rest)))
        }
        let inner = ValueType.object(typeName)
        return .map(
            Map(
                groups.map { (.text($0.key), .map(Map($0.value, values: inner))) },
                values: .map(.text, inner)))
    }

    static var functions: FunctionTable {
        [
            "byKey": Function(listType) { byKey($0.list(0)) },
            "explode": Function(listType) { call in
                try KeyTree.explode(
                    call.list(0).compactMap { value in
                        guard let record = value.record(typeName) else { return nil }
                        return (record["Key"]?.bytes ?? [], record["Value"] ?? .null)
                    })
            },
        ]
    }
}

/// Builds nested maps from slash-separated keys.
enum KeyTree {
    /// The value or subtree under a key segment.
    private final class Node {
        var value: Value?
        var children: [[UInt8]: Node] = [:]

        var result: Value {
            if let value { return value }
            return .map(Map(children.map { child in (.text(child.key), child.value.result) }))
        }
    }

    static func explode(_ entries: [(key: [UInt8], value: Value)]) throws(Failure) -> Value {
        let root = Node()
        for entry in entries {
            let parts = entry.key.split(
                separator: UInt8(ascii: "/"), omittingEmptySubsequences: false
            ).map(Array.init)
            guard parts.count < Meter.maxValueDepth else {
                throw Failure(
                    "a key can have at most \(public: Meter.maxValueDepth) segments here",
                    isLimit: true
                )
            }
            var node = root
            for (place, part) in parts.enumerated() {
                let isLast = place + 1 == parts.count
                if isLast, part.isEmpty { break }
                let child = node.children[part] ?? Node()
                node.children[part] = child
                if isLast {
                    child.value = entry.value
                } else if case .map(let map) = child.value {
                    // A value that is a map can receive further keys.
                    child.children = Dictionary(
                        map.entries.map { key, value in
                            let leaf = Node()
                            leaf.value = value
                            return (key.value.bytes, leaf)
                        }, uniquingKeysWith: { $1 })
                    child.value = nil
                } else if child.value != nil {
                    let key = String(decoding: entry.key, as: UTF8.self)
                    let start = String(
                        decoding: Strings.join(Array(parts[...place]), [0x2f]), as: UTF8.self)
                    throw Failure(
                        "cannot nest \(key), because \(start) has a value of its own; "
                            + "rename one of the keys")
                }
                node = child
            }
        }
        return root.result
    }
}
