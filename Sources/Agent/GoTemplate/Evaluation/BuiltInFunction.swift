/// Go's predefined template functions. A supplied function with the same name takes precedence.
enum BuiltInFunction: String, CaseIterable {
    case and, or, not, len, index, slice, call
    case print, printf, println, html, js, urlquery
    case eq, ne, lt, le, gt, ge

    /// The type that a parameter accepts.
    enum Parameter: Equatable {
        /// Any operand, unconverted, so that `index` and `eq` can distinguish an untyped nil from a
        /// nil element.
        case raw
        case typed(ValueType)
    }

    /// The required parameters, and the variadic one.
    var parameters: (fixed: [Parameter], others: Parameter?) {
        switch self {
        case .and, .or, .index, .slice, .call, .eq: ([.raw], .raw)
        case .not, .len: ([.raw], nil)
        case .ne, .lt, .le, .gt, .ge: ([.raw, .raw], nil)
        case .print, .println, .html, .js, .urlquery: ([], .typed(.any))
        case .printf: ([.typed(.text)], .typed(.any))
        }
    }

    /// Calls the function. `Evaluation` implements `and`, `or` and `call` itself.
    func callAsFunction(_ arguments: [Operand], meter: Meter) throws(Failure) -> Operand {
        let maxBytes = meter.limits.textBytes
        switch self {
        case .and, .or, .call: preconditionFailure("\(self) is implemented by Evaluation")
        case .not: return Operand(.bool(!arguments[0].value.isTrue))
        case .len: return Operand(.int(try Self.length(of: arguments[0])))
        case .index: return try Self.index(arguments[0], arguments.dropFirst())
        case .slice: return try Self.slice(arguments[0], arguments.dropFirst())
        case .print, .println, .printf:
            var formatter = Formatter(maxBytes: maxBytes)
            let values = arguments.map(\.value)
            if self == .print {
                formatter.print(values)
            } else if self == .println {
                formatter.printLine(values)
            } else if case .text(let format) = values[0] {
                formatter.format(format, Array(values.dropFirst()))
            }
            return Operand(.text(formatter.bytes))
        case .html: return Operand(.text(Escaping.html(Self.joined(arguments, maxBytes), maxBytes)))
        case .js: return Operand(.text(Escaping.script(Self.joined(arguments, maxBytes), maxBytes)))
        case .urlquery:
            return Operand(.text(Escaping.query(Self.joined(arguments, maxBytes), maxBytes)))
        case .eq: return Operand(.bool(try Comparison.equals(arguments)))
        case .ne: return Operand(.bool(!(try Comparison.equals(arguments))))
        case .lt: return Operand(.bool(try Comparison.isLess(arguments)))
        case .ge: return Operand(.bool(!(try Comparison.isLess(arguments))))
        case .le: return Operand(.bool(try Comparison.isLessOrEqual(arguments)))
        case .gt: return Operand(.bool(!(try Comparison.isLessOrEqual(arguments))))
        }
    }

    /// Joins the arguments of an escaping function into one string.
    private static func joined(_ arguments: [Operand], _ maxBytes: Int) -> [UInt8] {
        if arguments.count == 1 {
            return Formatter.text(of: arguments[0].value, maxBytes: maxBytes)
        }
        var formatter = Formatter(maxBytes: maxBytes)
        formatter.print(
            arguments.map { argument in
                if case .null = argument.value { return .string("<no value>") }
                return argument.value
            })
        return formatter.bytes
    }

    private static func length(of argument: Operand) throws(Failure) -> Int {
        switch argument.value {
        case .text(let text): return text.count
        case .list(let list): return list.elements.count
        case .map(let map): return map.entries.count
        case .sequence: return 0
        case .null:
            throw Failure(
                argument.isBoxed
                    ? "len of nil pointer" : "reflect: call of reflect.Value.Type on zero Value")
        case .bool, .integer, .unsigned, .float, .object, .function:
            throw Failure("len of type \(public: argument.value.pointeeName)")
        }
    }

    // MARK: - Indexing and slicing

    private static func index(
        _ whole: Operand, _ indexes: ArraySlice<Operand>
    ) throws(Failure) -> Operand {
        guard whole.value.type != nil else { throw Failure("index of untyped nil") }
        var item = whole
        for index in indexes {
            switch item.value {
            case .null: throw Failure("index of nil pointer")
            case .text(let text):
                let place = try place(index, upTo: text.count)
                guard place < text.count else {
                    throw Failure("reflect: string index out of range")
                }
                item = Operand(.unsigned(UInt64(text[place]), as: .uint8))
            case .list(let list):
                let place = try place(index, upTo: list.elements.count)
                guard place < list.elements.count else {
                    throw Failure("reflect: slice index out of range")
                }
                item = Operand(list.elements[place], isBoxed: list.elementType == .any)
            case .map(let map):
                let value = map[try key(index, of: map)] ?? map.valueType.zero
                item = Operand(value, isBoxed: map.valueType == .any)
            case .bool, .integer, .unsigned, .float, .sequence, .object, .function:
                throw Failure("can't index item of type \(public: item.value.pointeeName)")
            }
        }
        return item
    }

    private static func key(_ index: Operand, of map: Map) throws(Failure) -> Map.Key {
        let isText = map.keyType == .text || map.keyType == .any
        let isNumber = map.keyType != .text
        switch index.value {
        case .text(let text) where isText: return .text(text)
        case .integer(let number, _) where isNumber: return .integer(number)
        case .unsigned(let number, _) where isNumber:
            return .integer(Int64(truncatingIfNeeded: number))
        case .null: throw Failure("value is nil; should be of type \(public: map.keyType)")
        case .bool, .integer, .unsigned, .float, .text, .list, .map, .sequence, .object, .function:
            throw Failure(
                "value has type \(public: index.value.typeName); should be \(public: map.keyType)")
        }
    }

    /// Converts an operand to an index from 0 through `count`.
    private static func place(_ index: Operand, upTo count: Int) throws(Failure) -> Int {
        let offset: Int64
        switch index.value.plain {
        case .integer(let number, _): offset = number
        case .unsigned(let number, _): offset = Int64(truncatingIfNeeded: number)
        case .null: throw Failure("cannot index slice/array with nil")
        case .bool, .float, .text, .list, .map, .sequence, .object, .function:
            throw Failure("cannot index slice/array with type \(public: index.value.typeName)")
        }
        guard offset >= 0, offset <= count else { throw Failure("index out of range: \(offset)") }
        return Int(offset)
    }

    private static func slice(
        _ whole: Operand, _ indexes: ArraySlice<Operand>
    ) throws(Failure) -> Operand {
        let count: Int
        switch whole.value {
        case .null: throw Failure("slice of untyped nil")
        case .text(let text): count = text.count
        case .list(let list): count = list.elements.count
        case .bool, .integer, .unsigned, .float, .map, .sequence, .object, .function:
            throw Failure("can't slice item of type \(public: whole.value.pointeeName)")
        }
        guard indexes.count <= 3 else {
            throw Failure("too many slice indexes: \(public: indexes.count)")
        }
        if case .text = whole.value, indexes.count == 3 {
            throw Failure("cannot 3-index slice a string")
        }
        var bounds = [0, count, count]
        for (offset, index) in indexes.enumerated() {
            // Unlike `index`, `slice` does not unwrap an interface value.
            guard !index.isBoxed else {
                throw Failure("cannot index slice/array with type \(public: index.typeName)")
            }
            bounds[offset] = try Self.place(index, upTo: count)
        }
        for (low, high) in [(bounds[0], bounds[1]), (bounds[1], bounds[2])] where low > high {
            throw Failure("invalid slice index: \(low) > \(high)")
        }
        let range = bounds[0]..<bounds[1]
        if case .list(let list) = whole.value {
            return Operand(.list(List(Array(list.elements[range]), of: list.elementType)))
        }
        guard case .text(let text) = whole.value else { return whole }
        return Operand(.text(Array(text[range])))
    }
}
