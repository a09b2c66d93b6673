/// A function call in a template, which shows what data the template depends on.
public struct FunctionCall: Sendable, Equatable, CustomStringConvertible {
    /// The function's name.
    public let name: String
    /// The formatted arguments; nil for an argument that the template computes.
    public let arguments: [String?]
    /// The call in template syntax, such as `key "a/b"`.
    public let description: String

    init(name: String, arguments: [Value?]) {
        self.name = name
        self.arguments = arguments.map { $0.map { Formatter.message($0) } }
        let written = zip(arguments, self.arguments).map { value, text in
            if case .text = value, let text { Quoting.quote(text) } else { text ?? "…" }
        }
        description = ([name] + written).joined(separator: " ")
    }
}

/// A function call whose result is not available yet.
public struct WaitingCall: Sendable, Equatable {
    /// The function and its evaluated arguments.
    public let call: FunctionCall
    /// A description of the missing data.
    public let reason: String
    /// The 1-based line of the call.
    public let line: Int
}

extension Template {
    /// All function calls in source order, whether or not they would be executed.
    public var calls: [FunctionCall] {
        var collector = CallCollector()
        for body in definitions.values { collector.visit(body) }
        return collector.calls.sorted { $0.place < $1.place }.map(\.call)
    }
}

private struct CallCollector {
    var calls: [(place: Int, call: FunctionCall)] = []

    mutating func visit(_ statements: [Statement]) {
        for statement in statements {
            switch statement {
            case .text, .breakLoop, .continueLoop: break
            case .action(let action): visit(action.pipeline)
            case .branch(_, let arms, let otherwise):
                for arm in arms { visit(arm) }
                visit(otherwise ?? [])
            case .range(let arm, let otherwise):
                visit(arm)
                visit(otherwise ?? [])
            case .template(let call): if let data = call.data { visit(data) }
            }
        }
    }

    private mutating func visit(_ arm: Statement.Arm) {
        visit(arm.pipeline)
        visit(arm.body)
    }

    private mutating func visit(_ pipeline: Pipeline) {
        for (index, command) in pipeline.commands.enumerated() {
            var arguments = command.arguments.dropFirst().map(Self.constant)
            if index > 0 {
                let last = pipeline.commands[index - 1]
                arguments.append(
                    last.arguments.count == 1 ? Self.constant(last.arguments[0]) : nil)
            }
            for (offset, argument) in command.arguments.enumerated() {
                visit(argument, with: offset == 0 ? arguments : [])
            }
        }
    }

    private mutating func visit(_ expression: Expression, with arguments: [Value?]) {
        switch expression.kind {
        case .function(let name):
            calls.append((expression.place, FunctionCall(name: name, arguments: arguments)))
        case .pipeline(let pipeline): visit(pipeline)
        case .chain(let start, _): visit(start, with: [])
        case .dot, .null, .bool, .number, .text, .fields, .variable: break
        }
    }

    private static func constant(_ expression: Expression) -> Value? {
        switch expression.kind {
        case .bool(let value): .bool(value)
        case .text(let text, _): .text(text)
        case .number(let number):
            number.isFloat ? number.float.map(Value.float) : number.signed.map { .integer($0) }
        case .dot, .null, .fields, .variable, .function, .pipeline, .chain: nil
        }
    }
}
