@testable import MartletGoTemplate

/// The data and functions for the templates in `Cases`. They mirror `Reference/language.go`.
enum SampleData {
    final class Service: Object {
        let typeName = "*main.Service"
        let fields: [(name: String, value: Value)] = [
            ("Name", .string("web")), ("Port", .int(80)),
            ("Tags", .texts([Array("v1".utf8), Array("v2".utf8)])),
            ("Meta", SampleData.texts(["zone": "a"])),
        ]

        func method(_ name: String) -> Function? {
            switch name {
            case "Address": Function { _ in .string("web:80") }
            case "Join":
                Function(.text, others: .text) { call in
                    let texts = call.arguments.map { Formatter.message($0) }
                    return .string("web" + texts[0] + texts.dropFirst().joined(separator: texts[0]))
                }
            case "Fail": Function { _ in throw Failure("it failed") }
            default: nil
            }
        }
    }

    static func texts(_ texts: [String: String]) -> Value {
        .map(Map(texts.map { (.text(Array($0.key.utf8)), .string($0.value)) }, values: .text))
    }

    static func map(_ entries: [String: Value]) -> Value {
        .map(Map(entries.map { (.text(Array($0.key.utf8)), $0.value) }))
    }

    static var data: Value {
        let numbered = Map(
            [(.integer(443), .string("https")), (.integer(80), .string("http"))], keys: .int,
            values: .text)
        return map([
            "name": .string("web"), "empty": .string(""), "int": .int(42),
            "int64": .integer(-7, as: .int64), "uint": .unsigned(8, as: .uint),
            "uint64": .unsigned(1 << 63), "float": .float(2.5), "yes": .bool(true),
            "no": .bool(false), "nil": .null,
            "list": .list(List([.int(1), .string("two"), .float(3.5), .null, .bool(true)])),
            "strings": .texts([Array("b".utf8), Array("a".utf8)]),
            "ints": .list(List([.int(3), .int(1), .int(2)], of: .int)),
            "none": .texts([]),
            "map": map([
                "b": .int(1), "a": .string("x"), "n": .null, "m": map(["k": .string("deep")]),
            ]),
            "texts": texts(["k": "v", "a-b": "dash"]),
            "numbered": .map(numbered),
            "service": .object(Service()),
            "function": .function(
                Function(.text, .int) { call in
                    guard case .integer(let count, _) = call.arguments[1] else { return .null }
                    let text = Formatter.message(call.arguments[0])
                    return .string(String(repeating: text, count: Int(count)))
                }),
            "html": .string("<a href='x'>\"&\"</a>"),
            "odd": .text([0xff, 0] + Array("é\u{a0}\u{2028}\\".utf8)),
        ])
    }

    static var functions: [String: Function] {
        [
            "fail": Function { _ in throw Failure("it failed") },
            "add": Function(.int, .int) { call in
                guard case .integer(let left, _) = call.arguments[0],
                    case .integer(let right, _) = call.arguments[1]
                else { return .null }
                return .integer(left &+ right)
            },
            "half": Function(.float) { call in
                guard case .float(let value) = call.arguments[0] else { return .null }
                return .float(value / 2)
            },
            "flip": Function(.bool) { .bool(!$0.arguments[0].isTrue) },
            "upper": Function(.text) { .string(Formatter.message($0.arguments[0]).uppercased()) },
            "join": Function(.list(.text), .text) { call in
                guard case .list(let list) = call.arguments[0] else { return .null }
                let separator = Formatter.message(call.arguments[1])
                return .string(
                    list.elements.map { Formatter.message($0) }.joined(separator: separator))
            },
            "count": Function(others: .any) { .int($0.arguments.count) },
            "id": Function(.any) { $0.arguments[0] },
            "keys": Function(.textMap) { call in
                guard case .map(let map) = call.arguments[0] else { return .null }
                return .int(map.entries.count)
            },
            "size": Function(.unsigned(.uint64)) { $0.arguments[0] },
            "stream": Function { _ in .sequence(5..<7) },
        ]
    }
}

extension Template.Rendering {
    /// The output; empty if the template is waiting.
    var text: String {
        switch self {
        case .complete(let bytes): String(decoding: bytes, as: UTF8.self)
        case .waiting: ""
        }
    }
}
