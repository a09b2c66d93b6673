import Crypto
import MartletByteCoding
import MartletGoTemplate
import MartletTextDecoding

/// sprig's string functions, which take the string last.
enum SprigStrings {
    /// Quotes each argument and joins them with spaces, skipping nil.
    private static func quoted(_ call: Function.Call, _ quote: ([UInt8]) -> [UInt8]) -> Value {
        let values = call.arguments.filter { $0.type != nil }.map { quote($0.written(call.meter)) }
        return .text(Strings.join(values, [0x20]))
    }

    private static func indented(_ call: Function.Call) throws(Failure) -> [UInt8] {
        let pad = Array(repeating: UInt8(0x20), count: try count(call.integer(0), call.meter))
        return pad + (try Strings.replace(call.text(1), [0x0a], by: [0x0a] + pad, call.meter))
    }

    /// Validates a repeat count against the string size limit.
    private static func count(_ number: Int64, _ meter: Meter) throws(Failure) -> Int {
        guard number >= 0 else { throw Failure("the count must not be negative") }
        try meter.check(byteCount: Int(clamping: number))
        return Int(number)
    }

    /// The elements of a list as strings; any other value is a list of one.
    static func texts(_ value: Value, _ meter: Meter) -> [[UInt8]] {
        guard case .list(let list) = value else {
            return value.type == nil ? [] : [value.written(meter)]
        }
        return list.elements.filter { $0.type != nil }.map { $0.written(meter) }
    }

    /// A map of the substrings under the keys `_0`, `_1` and so on.
    private static func numbered(_ pieces: [[UInt8]]) -> Value {
        .map(
            Map(
                pieces.enumerated().map { (.text(Array("_\($0)".utf8)), .text($1)) }, values: .text)
        )
    }

    /// The substring between two offsets. A start beyond the end is an error, as in Go.
    private static func part(
        _ text: [UInt8], _ start: Int64, _ end: Int64
    ) throws(Failure) -> Value {
        let first = start < 0 ? 0 : start
        let last = end < 0 || end > text.count ? Int64(text.count) : end
        guard first <= last else {
            throw Failure(
                "the range \(first) to \(last) is out of bounds for a string of \(text.count) bytes"
            )
        }
        return .text(Array(text[Int(first)..<Int(last)]))
    }

    static var functions: FunctionTable {
        [
            "trim": Function(.text) { .text(Strings.trimSpace($0.text(0))) },
            "trimAll": Function(.text, .text) { .text(Strings.trim($0.text(1), $0.text(0))) },
            "trimall": Function(.text, .text) { .text(Strings.trim($0.text(1), $0.text(0))) },
            "trimPrefix": Function(.text, .text) { call in
                .text(Strings.removePrefix(call.text(0), of: call.text(1)))
            },
            "trimSuffix": Function(.text, .text) { call in
                .text(Strings.removeSuffix(call.text(0), of: call.text(1)))
            },
            "upper": Function(.text) { .text(Strings.upper($0.text(0))) },
            "lower": Function(.text) { .text(Strings.lower($0.text(0))) },
            "trunc": Function(.int, .text) { call in
                let count = call.integer(0)
                let text = call.text(1)
                let kept = Int(clamping: count.magnitude)
                return .text(Array(count < 0 ? text.suffix(kept) : text.prefix(kept)))
            },
            "substr": Function(.int, .int, .text) { call in
                try part(call.text(2), call.integer(0), call.integer(1))
            },
            "abbrev": Function(.int, .text) { call in
                let width = call.integer(0)
                let text = call.text(1)
                guard width >= 4, text.count > width else { return .text(text) }
                return .text(text.prefix(Int(width) - 3) + Array("...".utf8))
            },
            "repeat": Function(.int, .text) { call in
                let text = call.text(1)
                let (bytes, isTooLong) = try count(call.integer(0), call.meter)
                    .multipliedReportingOverflow(by: text.count)
                try call.meter.check(byteCount: isTooLong ? .max : bytes)
                return .text(Array(repeatElement(text, count: Int(call.integer(0))).joined()))
            },
            "nospace": Function(.text) { call in
                let characters = Characters(call.text(0)).map(\.scalar)
                return .text(
                    characters.filter { !Strings.isSpace($0) }.flatMap { Array(String($0).utf8) })
            },
            "contains": Function(.text, .text) { .bool(Strings.contains($0.text(1), $0.text(0))) },
            "hasPrefix": Function(.text, .text) { .bool($0.text(1).starts(with: $0.text(0))) },
            "hasSuffix": Function(.text, .text) {
                .bool(Strings.hasSuffix($0.text(1), $0.text(0)))
            },
            "quote": Function(others: .any) { quoted($0) { Quoting.quote($0) } },
            "squote": Function(others: .any) { quoted($0) { [0x27] + $0 + [0x27] } },
            "cat": Function(others: .any) { quoted($0) { $0 } },
            "indent": Function(.int, .text) { .text(try indented($0)) },
            "nindent": Function(.int, .text) { .text([0x0a] + (try indented($0))) },
            "replace": Function(.text, .text, .text) { call in
                .text(try Strings.replace(call.text(2), call.text(0), by: call.text(1), call.meter))
            },
            "plural": Function(.text, .text, .int) { .text($0.text($0.integer(2) == 1 ? 0 : 1)) },
            "join": Function(.text, .any) { call in
                .text(Strings.join(texts(call.arguments[1], call.meter), call.text(0)))
            },
            "toString": Function(.any) { .text($0.arguments[0].written($0.meter)) },
            "toStrings": Function(.any) { .texts(texts($0.arguments[0], $0.meter)) },
            "splitList": Function(.text, .text) {
                .texts(Strings.split($0.text(1), by: $0.text(0)))
            },
            "split": Function(.text, .text) { numbered(Strings.split($0.text(1), by: $0.text(0))) },
            "splitn": Function(.text, .int, .text) { call in
                let most = call.integer(1) < 0 ? Int.max : Int(call.integer(1))
                return numbered(Strings.split(call.text(2), by: call.text(0), upTo: most))
            },
            "b64enc": Function(.text) { .string(Base64.encode($0.text(0))) },
            "b64dec": Function(.text) { .text(try Encodings.decode($0.text(0))) },
            "sha1sum": Function(.text) { call in
                .string(Encodings.hexadecimal(Insecure.SHA1.hash(data: call.text(0))))
            },
            "sha256sum": Function(.text) { call in
                .string(Encodings.hexadecimal(SHA256.hash(data: call.text(0))))
            },
        ]
    }

    /// The regular expression functions. Their `must` variants are identical, because errors are
    /// never suppressed here.
    static var expressions: FunctionTable {
        func matches(_ call: Function.Call, upTo count: Int64) throws(Failure) -> [Range<Int>] {
            try MeteredExpression(call.text(0), call.meter)
                .allMatches(in: call.text(1), upTo: count < 0 ? .max : Int(count))
                .compactMap(\.first).compactMap { $0 }
        }
        func replacing(isLiteral: Bool) -> Function {
            Function(.text, .text, .text) { call in
                let expression = try MeteredExpression(call.text(0), call.meter)
                return .text(
                    try expression.replaceAll(
                        in: call.text(1), by: call.text(2), isLiteral: isLiteral))
            }
        }
        let functions: FunctionTable = [
            "Match": Function(.text, .text) { .bool(try !matches($0, upTo: 1).isEmpty) },
            "Find": Function(.text, .text) { call in
                .text(try matches(call, upTo: 1).first.map { Array(call.text(1)[$0]) } ?? [])
            },
            "FindAll": Function(.text, .text, .int) { call in
                .texts(try matches(call, upTo: call.integer(2)).map { Array(call.text(1)[$0]) })
            },
            "ReplaceAll": replacing(isLiteral: false),
            "ReplaceAllLiteral": replacing(isLiteral: true),
            "Split": Function(.text, .text, .int) { call in
                .texts(try split(call.text(1), at: matches(call, upTo: -1), into: call.integer(2)))
            },
        ]
        var table = FunctionTable()
        for (name, function) in functions {
            table["regex" + name] = function
            table["mustRegex" + name] = function
        }
        table["regexQuoteMeta"] = Function(.text) { call in
            .text(
                call.text(0).flatMap { byte in
                    "\\.+*?()|[]{}^$".utf8.contains(byte) ? [UInt8(ascii: "\\"), byte] : [byte]
                })
        }
        return table
    }

    /// The substrings between matches, at most `count` of them. An empty match at the start does
    /// not split.
    private static func split(
        _ text: [UInt8], at matches: [Range<Int>], into count: Int64
    ) -> [[UInt8]] {
        guard count != 0 else { return [] }
        var pieces: [[UInt8]] = []
        var place = 0
        for match in matches where match.upperBound > 0 {
            if count > 0, pieces.count == count - 1 { break }
            pieces.append(Array(text[place..<match.lowerBound]))
            place = match.upperBound
        }
        // An empty match at the end does not produce an empty last substring.
        if place == text.count, matches.last?.isEmpty ?? false, !pieces.isEmpty { return pieces }
        return pieces + [Array(text[place...])]
    }
}
