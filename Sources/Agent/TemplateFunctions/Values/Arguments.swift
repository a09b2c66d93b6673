import MartletGoTemplate

extension Function.Call {
    /// The bytes of a string argument.
    func text(_ place: Int) -> [UInt8] { arguments[place].bytes }

    /// A string argument decoded as UTF-8, for names and settings.
    func string(_ place: Int) -> String { String(decoding: text(place), as: UTF8.self) }

    /// An integer argument.
    func integer(_ place: Int) -> Int64 {
        if case .integer(let number, _) = arguments[place] { number } else { 0 }
    }

    /// The elements of a list argument.
    func list(_ place: Int) -> [Value] { arguments[place].elements }

    /// A map argument.
    func map(_ place: Int) -> Map {
        if case .map(let map) = arguments[place] { map } else { Map() }
    }

    /// Rejects excess variadic arguments.
    func checkCount(atMost count: Int) throws(Failure) {
        guard arguments.count <= count else {
            throw Failure(
                "expected at most \(public: count) arguments, found \(public: arguments.count)")
        }
    }
}

extension Value {
    /// The bytes of a string; empty for any other value.
    var bytes: [UInt8] {
        if case .text(let text) = self { text } else { [] }
    }

    /// The elements of a list; empty for any other value.
    var elements: [Value] {
        if case .list(let list) = self { list.elements } else { [] }
    }

    /// The value as a template prints it, for functions that coerce any value to a string.
    func printed(_ meter: Meter) -> [UInt8] {
        Formatter.text(of: self, maxBytes: meter.limits.textBytes)
    }

    /// The value formatted with `%v`.
    func written(_ meter: Meter) -> [UInt8] {
        var formatter = Formatter(maxBytes: meter.limits.textBytes)
        formatter.print([self])
        return formatter.bytes
    }

    /// Creates a map of strings.
    static func texts(under names: [String: String]) -> Value {
        .map(Map(names.map { (.text(Array($0.key.utf8)), .string($0.value)) }, values: .text))
    }
}

extension LookupResult {
    /// Returns the value. Otherwise it throws, which makes the template wait or the call fail.
    func get(_ what: String) throws -> Value {
        switch self {
        case .known(let value): return value
        case .notYet: throw NotYet("\(what): not fetched yet")
        case .refused(let reason): throw Failure("\(public: reason)")
        }
    }
}
