extension Evaluation {
    /// Returns the result of the last command, and assigns it to the pipeline's variables.
    func evaluate(_ pipeline: Pipeline, dot: Operand) throws(TemplateError) -> Operand {
        node = pipeline
        var result: Operand?
        do throws(TemplateError) {
            for command in pipeline.commands {
                try spend(1)
                result = try evaluate(command, dot: dot, last: result).unboxed
            }
        } catch {
            if error.isWaiting { try setVariables(of: pipeline, to: nil) }
            throw error
        }
        let value = result ?? .nothing
        try setVariables(of: pipeline, to: value)
        return value
    }

    private func setVariables(of pipeline: Pipeline, to value: Operand?) throws(TemplateError) {
        for name in pipeline.variables {
            if pipeline.isAssignment {
                try assign(value, to: name)
            } else {
                variables.append(Variable(name: name, value: value))
            }
        }
    }

    private func evaluate(
        _ command: Command, dot: Operand, last: Operand?
    ) throws(TemplateError) -> Operand {
        let first = command.arguments[0]
        let others = command.arguments.dropFirst()
        switch first.kind {
        case .fields, .chain, .variable:
            return try evaluateFields(of: first, dot: dot, others, last: last)
        case .function(let name):
            return try call(name, at: first, of: command, others, last: last, dot: dot)
        case .pipeline(let pipeline):
            try rejectArguments(of: first, others, last)
            return try nest { () throws(TemplateError) in try evaluate(pipeline, dot: dot) }
        case .dot, .null, .bool, .number, .text:
            node = first
            try rejectArguments(of: first, others, last)
            if case .null = first.kind { throw failure("nil is not a command") }
            return try literal(first, dot: dot)
        }
    }

    private func rejectArguments(
        of expression: Expression, _ others: ArraySlice<Expression>, _ last: Operand?
    ) throws(TemplateError) {
        guard others.isEmpty, last == nil else {
            let text = textWithoutParentheses(of: expression)
            throw failure("can't give argument to non-function \(public: text)")
        }
    }

    func text(of node: any Node) -> String { String(decoding: node.text, as: UTF8.self) }

    func textWithoutParentheses(of expression: Expression) -> String {
        if case .pipeline(let pipeline) = expression.kind { return text(of: pipeline) }
        return text(of: expression)
    }

    /// The value of a literal with its default type.
    func literal(_ expression: Expression, dot: Operand) throws(TemplateError) -> Operand {
        switch expression.kind {
        case .dot: return dot
        case .bool(let value): return Operand(.bool(value))
        case .text(let text, _): return Operand(.text(text))
        case .number(let number):
            if number.isFloat, let value = number.float { return Operand(.float(value)) }
            guard let value = number.signed else {
                throw failure("\(public: number.text) overflows int")
            }
            return Operand(.integer(value))
        case .null, .fields, .variable, .function, .pipeline, .chain: return .nothing
        }
    }

    // MARK: - Fields

    /// Evaluates a chain of fields, the last of which may be a method with arguments.
    func evaluateFields(
        of expression: Expression, dot: Operand, _ others: ArraySlice<Expression> = [],
        last: Operand? = nil
    ) throws(TemplateError) -> Operand {
        node = expression
        var receiver = dot
        let names: [String]
        switch expression.kind {
        case .fields(let fields): names = fields
        case .variable(let name, let fields):
            guard let value = variables[try place(of: name)].value else { throw waiting() }
            receiver = value
            names = fields
        case .chain(let start, let fields):
            receiver = try argument(start, as: .raw, dot: dot)
            names = fields
        case .dot, .null, .bool, .number, .text, .function, .pipeline: names = []
        }
        guard let name = names.last else {
            try rejectArguments(of: expression, others, last)
            return receiver
        }
        for name in names.dropLast() {
            receiver = try field(name, of: receiver, at: expression, [], nil, dot: dot)
        }
        return try field(name, of: receiver, at: expression, others, last, dot: dot)
    }

    private func field(
        _ name: String, of receiver: Operand, at expression: Expression,
        _ others: ArraySlice<Expression>, _ last: Operand?, dot: Operand
    ) throws(TemplateError) -> Operand {
        let hasArguments = !others.isEmpty || last != nil
        switch receiver.value {
        case .null:
            if receiver.isBoxed {
                throw failure("nil pointer evaluating \(public: receiver.typeName).\(public: name)")
            }
            if template.missingKey == .failure {
                throw failure("nil data; no entry for key \(public: Quoting.quote(name))")
            }
            return .nothing
        case .object(let object):
            if let method = object.method(name) {
                return try call(method, name, at: expression, others, last: last, dot: dot)
            }
            guard let field = object.fields.first(where: { $0.name == name }) else { break }
            if hasArguments {
                throw failure("\(public: name) has arguments but cannot be invoked as function")
            }
            return Operand(field.value)
        case .map(let map) where map.keyType == .text || map.keyType == .any:
            if hasArguments { throw failure("\(public: name) is not a method but has arguments") }
            let isBoxed = map.valueType == .any
            if let value = map[name] { return Operand(value, isBoxed: isBoxed) }
            switch template.missingKey {
            case .noValue: return .nothing
            case .zero: return Operand(map.valueType.zero, isBoxed: isBoxed)
            case .failure: throw failure("map has no entry for key \(public: Quoting.quote(name))")
            }
        case .list(let list):
            guard let method = list.methods[name] else { break }
            return try call(method, name, at: expression, others, last: last, dot: dot)
        case .bool, .integer, .unsigned, .float, .text, .map, .sequence, .function: break
        }
        throw failure("can't evaluate field \(public: name) in type \(public: receiver.typeName)")
    }
}
