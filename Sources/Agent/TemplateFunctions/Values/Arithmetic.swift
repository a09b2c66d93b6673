import MartletGoTemplate

/// Arithmetic on mixed numeric types. The result is a float if either operand is, or else signed if
/// either is. Overflow wraps around, as in Go.
enum Arithmetic {
    enum Operation {
        case add, subtract, multiply, divide, modulo
        /// Returns the smaller or the larger operand, without converting it to the other's kind.
        case minimum, maximum
    }

    private enum Pair {
        case signed(Int64, Int64)
        case unsigned(UInt64, UInt64)
        case float(Double, Double)
    }

    private static func failure(_ value: Value) -> Failure {
        Failure(
            "\(Formatter.message(value, verb: "q")) is not a number but has type "
                + "\(public: value.typeName); convert a string with parseInt or parseFloat")
    }

    private static func pair(_ left: Value, _ right: Value) throws(Failure) -> Pair {
        switch (left.plain, right.plain) {
        case (.unsigned(let left, _), .unsigned(let right, _)): return .unsigned(left, right)
        case (.float, _), (_, .float): return .float(try float(left), try float(right))
        default: return .signed(try signed(left), try signed(right))
        }
    }

    private static func signed(_ value: Value) throws(Failure) -> Int64 {
        switch value.plain {
        case .integer(let number, _): return number
        case .unsigned(let number, _): return Int64(truncatingIfNeeded: number)
        default: throw failure(value)
        }
    }

    private static func float(_ value: Value) throws(Failure) -> Double {
        switch value.plain {
        case .integer(let number, _): return Double(number)
        case .unsigned(let number, _): return Double(number)
        case .float(let number): return number
        default: throw failure(value)
        }
    }

    /// Applies the operation in the order `left - right`.
    static func result(
        _ operation: Operation, _ left: Value, _ right: Value
    ) throws(Failure) -> Value {
        switch try pair(left, right) {
        case .signed(let first, let second):
            switch operation {
            case .minimum: return typed(first < second ? left : right)
            case .maximum: return typed(first > second ? left : right)
            default: return .integer(try integer(operation, first, second), as: .int64)
            }
        case .unsigned(let first, let second):
            switch operation {
            case .minimum: return typed(first < second ? left : right)
            case .maximum: return typed(first > second ? left : right)
            default: return .unsigned(try integer(operation, first, second))
            }
        case .float(let first, let second):
            switch operation {
            case .add: return .float(first + second)
            case .subtract: return .float(first - second)
            case .multiply: return .float(first * second)
            case .divide: return .float(first / second)
            case .modulo: throw Failure("modulo requires integers")
            case .minimum: return typed(first < second ? left : right)
            case .maximum: return typed(first > second ? left : right)
            }
        }
    }

    /// Widens an integer to its 64-bit type.
    private static func typed(_ value: Value) -> Value {
        switch value.plain {
        case .integer(let number, _): .integer(number, as: .int64)
        case .unsigned(let number, _): .unsigned(number)
        default: value
        }
    }

    static func integer<Number: FixedWidthInteger>(
        _ operation: Operation, _ left: Number, _ right: Number
    ) throws(Failure) -> Number {
        switch operation {
        case .add: return left &+ right
        case .subtract: return left &- right
        case .multiply: return left &* right
        case .divide, .modulo:
            guard right != 0 else {
                throw Failure("division by zero; check the divisor first")
            }
            return operation == .divide
                ? left.dividedReportingOverflow(by: right).partialValue
                : left.remainderReportingOverflow(dividingBy: right).partialValue
        case .minimum: return min(left, right)
        case .maximum: return max(left, right)
        }
    }
}
