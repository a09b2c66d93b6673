extension Evaluation {
    typealias Parameter = BuiltInFunction.Parameter

    /// Calls a function by name. Supplied functions take precedence over built-in ones.
    func call(
        _ name: String, at expression: Expression, of command: any Node,
        _ others: ArraySlice<Expression>, last: Operand?, dot: Operand
    ) throws(TemplateError) -> Operand {
        node = expression
        if let function = functions[name] {
            return try call(function, name, at: command, others, last: last, dot: dot)
        }
        guard let function = BuiltInFunction(rawValue: name) else {
            throw failure("\(public: Quoting.quote(name)) is not a defined function")
        }
        try checkCount(function.parameters, name, others, last)
        if function == .and || function == .or {
            return try shortCircuit(isOr: function == .or, others, last: last, dot: dot)
        }
        let arguments = try self.arguments(function.parameters, others, last: last, dot: dot)
        do {
            for argument in arguments { try meter.spend(on: argument.value) }
            let result: Operand
            if function == .call {
                // Go's messages name the callee by its source text.
                let callee =
                    others.first.map(textWithoutParentheses)
                    ?? Formatter.message(arguments[0].value)
                result = try callValue(callee, arguments)
            } else {
                result = try function(arguments, meter: meter)
            }
            try meter.check(result.value)
            try meter.spend(on: result.value)
            return result
        } catch {
            throw failure(of: name, at: command, error)
        }
    }

    private func failure(of name: String, at node: any Node, _ error: any Error) -> TemplateError {
        self.node = node
        if let failure = error as? Failure, failure.isLimit {
            return self.failure(failure.text, isLimit: true)
        }
        // A nested template may have exceeded a limit, or be waiting for data.
        if let inner = error as? TemplateError {
            if inner.isWaiting { return waiting() }
            let reason = Reason(full: inner.message, redacted: inner.redactedMessage)
            return failure(
                "error calling \(public: name): " + reason, isLimit: inner.kind == .limit)
        }
        let reason: Reason = (error as? Failure)?.text ?? "\(error)"
        return failure("error calling \(public: name): " + reason)
    }

    /// `and` and `or` short-circuit, and return the deciding argument.
    private func shortCircuit(
        isOr: Bool, _ others: ArraySlice<Expression>, last: Operand?, dot: Operand
    ) throws(TemplateError) -> Operand {
        var value = Operand.nothing
        for expression in others {
            value = try argument(expression, as: .raw, dot: dot)
            if value.value.isTrue == isOr { return value }
        }
        return last ?? value
    }

    /// Calls a supplied function or an object's method.
    func call(
        _ function: Function, _ name: String, at node: any Node,
        _ others: ArraySlice<Expression>, last: Operand?, dot: Operand
    ) throws(TemplateError) -> Operand {
        let parameters = (
            fixed: function.parameters.map(Parameter.typed),
            others: function.others.map(Parameter.typed)
        )
        try checkCount(parameters, name, others, last)
        let arguments = try self.arguments(parameters, others, last: last, dot: dot)
        do {
            return Operand(try run(function, arguments.map(\.value)))
        } catch let error as NotYet {
            self.node = node
            throw wait(
                for: FunctionCall(name: name, arguments: arguments.map(\.value)), error.reason)
        } catch {
            throw failure(of: name, at: node, error)
        }
    }

    private func run(_ function: Function, _ arguments: [Value]) throws -> Value {
        for argument in arguments { try meter.spend(on: argument) }
        let result = try function.body(
            Function.Call(arguments: arguments, meter: meter, evaluation: self))
        try meter.check(result)
        try meter.spend(on: result)
        return result
    }

    /// `call`: the first argument is the function.
    private func callValue(_ name: String, _ arguments: [Operand]) throws -> Operand {
        guard let type = arguments[0].value.type else { throw Failure("call of nil") }
        guard case .function(let function) = arguments[0].value else {
            throw Failure("non-function \(public: name) of type \(public: type)")
        }
        var values = arguments.dropFirst().map(\.value)
        let count = function.parameters.count
        guard function.others == nil ? values.count == count : values.count >= count else {
            let least = function.others == nil ? "" : "at least "
            throw Failure(
                "wrong number of args for \(public: name): got \(public: values.count) want \(public: least)\(public: count)"
            )
        }
        for (offset, value) in values.enumerated() {
            let type = function.parameter(offset)
            guard let actual = value.type else {
                guard type.canBeNil else {
                    throw Failure(
                        "arg \(public: offset): value is nil; should be of type \(public: type)")
                }
                continue
            }
            guard type != .any, type != actual else { continue }
            guard let converted = value.converted(to: type) else {
                throw Failure(
                    "arg \(public: offset): value has type \(public: actual); should be \(public: type)"
                )
            }
            values[offset] = converted
        }
        return Operand(try run(function, values))
    }

    // MARK: - Arguments

    private func checkCount(
        _ parameters: (fixed: [Parameter], others: Parameter?), _ name: String,
        _ others: ArraySlice<Expression>, _ last: Operand?
    ) throws(TemplateError) {
        let count = others.count + (last == nil ? 0 : 1)
        let wanted = parameters.fixed.count
        if parameters.others != nil {
            guard count >= wanted else {
                throw failure(
                    "wrong number of args for \(public: name): want at least \(public: wanted) got \(public: others.count)"
                )
            }
        } else if count != wanted {
            throw failure(
                "wrong number of args for \(public: name): want \(public: wanted) got \(public: count)"
            )
        }
    }

    private func arguments(
        _ parameters: (fixed: [Parameter], others: Parameter?), _ others: ArraySlice<Expression>,
        last: Operand?, dot: Operand
    ) throws(TemplateError) -> [Operand] {
        func parameter(_ offset: Int) -> Parameter {
            offset < parameters.fixed.count ? parameters.fixed[offset] : parameters.others ?? .raw
        }
        var arguments: [Operand] = []
        for expression in others {
            arguments.append(
                try argument(expression, as: parameter(arguments.count), dot: dot))
        }
        if let last { arguments.append(try check(last, parameter(arguments.count))) }
        return arguments
    }

    /// Evaluates an argument and checks it against the parameter's type.
    func argument(
        _ expression: Expression, as parameter: Parameter, dot: Operand
    ) throws(TemplateError) -> Operand {
        node = expression
        switch expression.kind {
        case .dot: return try check(dot, parameter)
        case .null:
            guard case .typed(let type) = parameter else { return .nothing }
            guard type.canBeNil else { throw failure("cannot assign nil to \(public: type)") }
            return Operand(type.zero)
        case .fields, .variable, .chain:
            return try check(try evaluateFields(of: expression, dot: dot), parameter)
        case .pipeline(let pipeline):
            let value = try nest { () throws(TemplateError) in try evaluate(pipeline, dot: dot) }
            return try check(value, parameter)
        case .function(let name):
            let value = try call(name, at: expression, of: expression, [], last: nil, dot: dot)
            return try check(value, parameter)
        case .bool, .number, .text:
            guard case .typed(let type) = parameter, type != .any else {
                return try literal(expression, dot: dot)
            }
            return Operand(try literal(expression, as: type))
        }
    }

    private func check(
        _ operand: Operand, _ parameter: Parameter
    ) throws(TemplateError) -> Operand {
        guard case .typed(let wanted) = parameter else { return operand }
        guard let type = operand.value.type else {
            if operand.isBoxed, wanted != .any {
                throw failure(
                    "wrong type for value; expected \(public: wanted); got \(public: operand.typeName)"
                )
            }
            guard wanted.canBeNil else {
                throw failure("invalid value; expected \(public: wanted)")
            }
            // Go converts nil to an empty list or map.
            return Operand(wanted.zero)
        }
        guard wanted == .any || wanted == type else {
            throw failure("wrong type for value; expected \(public: wanted); got \(public: type)")
        }
        return operand.unboxed
    }

    /// Converts an untyped literal to the parameter's type, if possible.
    private func literal(
        _ expression: Expression, as type: ValueType
    ) throws(TemplateError) -> Value {
        let wanted: String
        switch (type, expression.kind) {
        case (.bool, .bool(let value)): return .bool(value)
        case (.text, .text(let text, _)): return .text(text)
        case (.bool, _): wanted = "bool"
        case (.text, _): wanted = "string"
        case (.signed(let type), let kind):
            if case .number(let literal) = kind, let number = literal.signed {
                return .integer(number, as: type)
            }
            wanted = "integer"
        case (.unsigned(let type), let kind):
            if case .number(let literal) = kind, let number = literal.unsigned {
                return .unsigned(number, as: type)
            }
            wanted = "unsigned integer"
        case (.float, let kind):
            if case .number(let literal) = kind, let number = literal.float {
                return .float(number)
            }
            wanted = "float"
        case (.any, _), (.sequence, _), (.list, _), (.map, _), (.object, _), (.function, _):
            throw failure(
                "can't handle \(public: text(of: expression)) for arg of type \(public: type)")
        }
        throw failure("expected \(public: wanted); found \(public: text(of: expression))")
    }
}
