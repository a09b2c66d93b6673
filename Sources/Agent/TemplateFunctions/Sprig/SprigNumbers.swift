import MartletGoTemplate

/// sprig's number functions. A non-numeric value is treated as zero.
enum SprigNumbers {
    static func integer(_ value: Value) -> Int64 {
        switch value.plain {
        case .integer(let number, _): return number
        case .unsigned(let number, _): return Int64(truncatingIfNeeded: number)
        case .float(let number): return Int64(exactly: number.rounded(.towardZero)) ?? .min
        case .bool(let isTrue): return isTrue ? 1 : 0
        case .text(let text):
            if case .integer(let number, _) = YAMLScalar.value(
                of: String(decoding: text, as: UTF8.self))
            {
                return number
            }
            return 0
        default: return 0
        }
    }

    static func float(_ value: Value) -> Double {
        switch value.plain {
        case .float(let number): return number
        case .text(let text): return (try? Numbers.float(text)) ?? 0
        default: return Double(integer(value))
        }
    }

    private static func calculation(
        _ operation: @escaping (Int64, Int64) throws(Failure) -> Int64
    ) -> Function {
        Function(.any, others: .any) { call in
            var result = integer(call.arguments[0])
            for value in call.arguments.dropFirst() {
                result = try operation(result, integer(value))
            }
            return .integer(result, as: .int64)
        }
    }

    private static func floatCalculation(
        _ operation: @escaping (Double, Double) -> Double
    ) -> Function {
        Function(.any, others: .any) { call in
            .float(
                call.arguments.dropFirst().reduce(float(call.arguments[0])) {
                    operation($0, float($1))
                })
        }
    }

    /// Rounds to 15 significant digits, so that 0.1 + 0.2 is 0.3.
    private static func decimal(_ number: Double) -> Double {
        Double(FloatText.text(number, shape: "e", precision: 14)) ?? number
    }

    /// The numbers from `start` up to but not including `end`.
    private static func steps(
        _ start: Int64, _ end: Int64, _ step: Int64, _ meter: Meter
    ) throws(Failure) -> [Value] {
        var numbers: [Value] = []
        var number = start
        while (step > 0 && number < end) || (step < 0 && number > end) {
            try meter.spend(1)
            numbers.append(.integer(number))
            let (next, isOver) = number.addingReportingOverflow(step)
            guard !isOver else { break }
            number = next
        }
        return numbers
    }

    /// `seq 5`, `seq 2 5` and `seq 2 3 9`, whose bounds are inclusive.
    private static func sequence(_ call: Function.Call) throws(Failure) -> Value {
        try call.checkCount(atMost: 3)
        let numbers = call.arguments.indices.map(call.integer)
        guard let end = numbers.last else { return .text([]) }
        let start = numbers.count > 1 ? numbers[0] : 1
        let direction: Int64 = end < start ? -1 : 1
        let step = numbers.count > 2 ? numbers[1] : direction
        guard step.signum() == direction else { return .text([]) }
        let list = try steps(start, end &+ direction, step, call.meter)
        return .text(Strings.join(list.map { $0.written(call.meter) }, [0x20]))
    }

    private static func rounded(_ call: Function.Call) throws(Failure) -> Value {
        try call.checkCount(atMost: 3)
        let places = max(-300, min(300, call.integer(1)))
        let power = (0..<places.magnitude).reduce(1.0) { result, _ in result * 10 }
        let number = float(call.arguments[0]) * (places < 0 ? 1 / power : power)
        let bound = call.arguments.count > 2 ? float(call.arguments[2]) : 0.5
        let fraction = number - number.rounded(.towardZero)
        let result = fraction >= bound ? number.rounded(.up) : number.rounded(.down)
        return .float(places < 0 ? result * power : result / power)
    }

    static var functions: FunctionTable {
        var table: FunctionTable = [
            "int": Function(.any) { .integer(integer($0.arguments[0])) },
            "int64": Function(.any) { .integer(integer($0.arguments[0]), as: .int64) },
            "float64": Function(.any) { .float(float($0.arguments[0])) },
            "atoi": Function(.text) { .integer((try? Numbers.integer($0.text(0))) ?? 0) },
            "toDecimal": Function(.any) { call in
                let text = String(decoding: call.arguments[0].written(call.meter), as: UTF8.self)
                return .integer(Int64(text, radix: 8) ?? 0, as: .int64)
            },
            "add1": Function(.any) { .integer(integer($0.arguments[0]) &+ 1, as: .int64) },
            "until": Function(.int) { call in
                let end = call.integer(0)
                return .list(List(try steps(0, end, end < 0 ? -1 : 1, call.meter), of: .int))
            },
            "untilStep": Function(.int, .int, .int) { call in
                .list(
                    List(
                        try steps(call.integer(0), call.integer(1), call.integer(2), call.meter),
                        of: .int))
            },
            "seq": Function(others: .int, body: sequence),
            "round": Function(.any, .int, others: .float, body: rounded),
            "floor": Function(.any) { .float(float($0.arguments[0]).rounded(.down)) },
            "ceil": Function(.any) { .float(float($0.arguments[0]).rounded(.up)) },
            "add1f": Function(.any) { .float(decimal(float($0.arguments[0]) + 1)) },
            "addf": floatCalculation { decimal($0 + $1) },
            "subf": floatCalculation { decimal($0 - $1) },
            "mulf": floatCalculation { decimal($0 * $1) },
            "divf": floatCalculation { $0 / $1 },
            "maxf": floatCalculation { Swift.max($0, $1) },
            "minf": floatCalculation { Swift.min($0, $1) },
        ]
        let operations: [(String, Arithmetic.Operation)] = [
            ("add", .add), ("sub", .subtract), ("mul", .multiply), ("div", .divide),
            ("mod", .modulo),
            ("max", .maximum), ("biggest", .maximum), ("min", .minimum),
        ]
        for (name, operation) in operations {
            table[name] = calculation { left, right throws(Failure) in
                try Arithmetic.integer(operation, left, right)
            }
        }
        return table
    }
}
