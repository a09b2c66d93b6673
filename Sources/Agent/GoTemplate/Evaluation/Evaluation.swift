/// The state of one rendering, which executes a template's statements and collects the output.
final class Evaluation {
    struct Variable {
        let name: String
        /// Nil while the value is waiting for data.
        var value: Operand?
    }

    /// The maximum number of waiting calls that are reported.
    static let maxWaitingCalls = 1_000
    /// A variable lookup costs one step per this many variables searched.
    private static let variablesPerStep = 32

    /// How a list of statements ended.
    enum Flow {
        case done
        case breakLoop
        case continueLoop
    }

    let template: Template
    let functions: [String: Function]
    let meter: Meter
    private(set) var output: [UInt8] = []
    private(set) var waitingCalls: [WaitingCall] = []
    /// The descriptions of the waiting calls, for deduplication.
    private var namedCalls: Set<String> = []
    /// The variables in scope, innermost last.
    var variables: [Variable] = []
    /// The node that was evaluated last, which error messages refer to.
    var node: any Node
    /// The name of the definition being executed.
    private var name: [UInt8] = []
    private var depth = 0
    /// Whether the output is incomplete, because a statement was waiting for data.
    private var hasWaited = false

    init(_ template: Template, functions: [String: Function], meter: Meter) {
        self.template = template
        self.functions = functions
        self.meter = meter
        node = Expression(.dot, at: 0)
    }

    // MARK: - Failures

    func failure(_ reason: Reason, isLimit: Bool = false) -> TemplateError {
        let source = template.source
        let (line, column) = source.position(of: node.place)
        let definition = String(decoding: Quoting.quote(name), as: UTF8.self)
        let part = String(decoding: node.text, as: UTF8.self)
        let offset =
            "template: \(source.name):\(line):\(column): executing \(definition) at <\(part)>: "
        return TemplateError(
            kind: isLimit ? .limit : .evaluation, name: source.name, line: line, column: column,
            message: offset + reason.full, redactedMessage: offset + reason.redacted,
            remedy: Remedy.of(reason.redacted))
    }

    /// The error that aborts a statement whose data is not available yet. It has no message.
    func waiting() -> TemplateError {
        let source = template.source
        return TemplateError(
            kind: .evaluation, name: source.name, line: source.position(of: node.place).line,
            column: nil, message: "", isWaiting: true)
    }

    /// Records a call that is waiting for data.
    func wait(for call: FunctionCall, _ reason: String) -> TemplateError {
        let error = waiting()
        if waitingCalls.count < Self.maxWaitingCalls, namedCalls.insert(call.description).inserted {
            waitingCalls.append(WaitingCall(call: call, reason: reason, line: error.line))
        }
        return error
    }

    func spend(_ steps: Int) throws(TemplateError) {
        do throws(Failure) {
            try meter.spend(steps)
        } catch {
            throw failure(error.text, isLimit: true)
        }
    }

    // MARK: - Templates

    /// Executes the top-level template.
    func render(with data: Value) throws(TemplateError) {
        let name = Array(template.source.name.utf8)
        try run(name, template.definitions[name] ?? [], with: Operand(data))
    }

    /// Executes a named definition on behalf of a function, and returns its output.
    func render(_ name: [UInt8], with data: Value) throws -> [UInt8] {
        guard let body = template.definitions[name] else {
            let wanted = String(decoding: Quoting.quote(name), as: UTF8.self)
            throw Failure(
                "template: no template \(wanted) associated with template "
                    + "\(public: Quoting.quote(template.source.name))")
        }
        let outer = output
        let outerNode = node
        output = []
        defer {
            output = outer
            node = outerNode
        }
        let hadWaited = hasWaited
        hasWaited = false
        try run(name, body, with: Operand(data))
        if hasWaited { throw self.waiting() }
        hasWaited = hadWaited
        return output
    }

    private func run(
        _ name: [UInt8], _ body: [Statement], with data: Operand
    ) throws(TemplateError) {
        let outerName = self.name
        let outerVariables = variables
        self.name = name
        variables = [Variable(name: "$", value: data)]
        _ = try walk(body, dot: data)
        self.name = outerName
        variables = outerVariables
    }

    private func call(_ call: TemplateCall, dot: Operand) throws(TemplateError) {
        node = call
        guard let body = template.definitions[call.name] else {
            let wanted = String(decoding: Quoting.quote(call.name), as: UTF8.self)
            throw failure("template \(public: wanted) not defined")
        }
        var data = Operand.nothing
        if let pipeline = call.data { data = try evaluate(pipeline, dot: dot) }
        try run(call.name, body, with: data)
    }

    // MARK: - Statements

    /// Enforces the depth limit, which prevents a stack overflow.
    func nest<Result>(
        _ run: () throws(TemplateError) -> Result
    ) throws(TemplateError) -> Result {
        guard depth < meter.limits.depth else {
            throw failure(
                "blocks, parentheses and templates are nested more than \(public: meter.limits.depth) levels deep; "
                    + "give a recursive template a terminating condition", isLimit: true)
        }
        depth += 1
        defer { depth -= 1 }
        return try run()
    }

    func walk(_ statements: [Statement], dot: Operand) throws(TemplateError) -> Flow {
        try nest { () throws(TemplateError) in
            for statement in statements {
                try spend(1)
                let flow: Flow
                do throws(TemplateError) {
                    flow = try run(statement, dot: dot)
                } catch {
                    // Continue, so that all missing data is discovered and can be fetched at once.
                    guard error.isWaiting else { throw error }
                    hasWaited = true
                    continue
                }
                guard case .done = flow else { return flow }
            }
            return .done
        }
    }

    private func run(_ statement: Statement, dot: Operand) throws(TemplateError) -> Flow {
        switch statement {
        case .text(let text): try write(text)
        case .action(let action):
            node = action
            let result = try evaluate(action.pipeline, dot: dot)
            if action.pipeline.variables.isEmpty { try write(result, of: action) }
        case .branch(let isWith, let arms, let otherwise):
            return try branch(isWith: isWith, arms, otherwise, dot: dot)
        case .range(let arm, let otherwise):
            return try range(arm, otherwise, dot: dot)
        case .template(let template): try call(template, dot: dot)
        case .breakLoop: return .breakLoop
        case .continueLoop: return .continueLoop
        }
        return .done
    }

    private func branch(
        isWith: Bool, _ arms: [Statement.Arm], _ otherwise: [Statement]?, dot: Operand
    ) throws(TemplateError) -> Flow {
        let count = variables.count
        defer { variables.removeSubrange(count...) }
        for arm in arms {
            let value = try evaluate(arm.pipeline, dot: dot)
            if value.value.isTrue { return try walk(arm.body, dot: isWith ? value : dot) }
        }
        guard let otherwise else { return .done }
        return try walk(otherwise, dot: dot)
    }

    // MARK: - Output

    private func write(_ text: some Collection<UInt8>) throws(TemplateError) {
        guard text.count <= meter.limits.outputBytes - output.count else {
            throw failure(
                "the output is longer than \(public: meter.limits.outputBytes) bytes; split the file",
                isLimit: true)
        }
        output.append(contentsOf: text)
    }

    private func write(_ result: Operand, of action: Action) throws(TemplateError) {
        node = action
        switch result.value {
        case .text(let text): return try write(text)
        case .sequence, .function:
            throw failure(
                "can't print \(public: String(decoding: action.text, as: UTF8.self)) of type "
                    + "\(public: result.typeName)")
        case .null, .bool, .integer, .unsigned, .float, .list, .map, .object:
            let text = Formatter.text(of: result.value, maxBytes: meter.limits.textBytes)
            do throws(Failure) {
                try meter.check(.text(text))
                try meter.spend(on: .text(text))
            } catch {
                throw failure(error.text, isLimit: true)
            }
            try write(text)
        }
    }

    // MARK: - Variables

    func assign(_ value: Operand?, to name: String) throws(TemplateError) {
        variables[try place(of: name)].value = value
    }

    /// The index of the innermost variable with this name.
    func place(of name: String) throws(TemplateError) -> Int {
        guard let offset = variables.lastIndex(where: { $0.name == name }) else {
            throw failure("undefined variable: \(public: name)")
        }
        try spend((variables.count - offset) / Self.variablesPerStep)
        return offset
    }
}
