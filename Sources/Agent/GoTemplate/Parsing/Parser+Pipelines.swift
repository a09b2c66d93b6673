extension Parser {
    /// Parses commands up to and including the closing delimiter or parenthesis.
    mutating func parsePipeline(
        _ context: String, until end: Token.Kind
    ) throws(TemplateError) -> Pipeline {
        let offset = peekNonSpace().range.lowerBound
        let (variables, isAssignment) = try parseVariables(context)
        var commands: [Command] = []
        while true {
            let token = takeNonSpace()
            if token.kind == end { break }
            switch token.kind {
            case .bool, .character, .complexNumber, .dot, .field, .identifier, .number,
                .keyword(.null), .rawText, .quotedText, .variable, .leftParenthesis:
                stepBack()
                commands.append(try parseCommand())
            default: throw unexpected(token, in: context)
            }
        }
        guard !commands.isEmpty else { throw failure("missing value for \(context)") }
        for (index, command) in commands.enumerated().dropFirst() {
            switch command.arguments[0].kind {
            case .bool, .dot, .null, .number, .text:
                throw failure("non executable command in pipeline stage \(index + 1)")
            case .fields, .variable, .function, .pipeline, .chain: break
            }
        }
        return Pipeline(
            variables: variables, isAssignment: isAssignment, commands, at: offset)
    }

    /// Parses the variables before `:=` or `=`; there are none if the pipeline begins with a value.
    private mutating func parseVariables(
        _ context: String
    ) throws(TemplateError) -> (names: [String], isAssignment: Bool) {
        var names: [String] = []
        while peekNonSpace().kind == .variable {
            let name = source.text(take())
            let hasSpace = peek().kind == .space
            let next = peekNonSpace()
            switch next.kind {
            case .assign, .declare:
                _ = take()
                names.append(name)
                try declare(name)
                return (names, next.kind == .assign)
            case .other where source.text(next) == ",":
                _ = take()
                names.append(name)
                try declare(name)
                guard context == "range", names.count < 2 else {
                    throw failure("too many declarations in \(context)")
                }
                switch peekNonSpace().kind {
                case .variable, .rightDelimiter, .rightParenthesis: continue
                default: throw failure("range can only initialize variables")
                }
            default:
                stepBack(hasSpace ? 2 : 1)
                return (names, false)
            }
        }
        return (names, false)
    }

    private mutating func declare(_ name: String) throws(TemplateError) {
        guard scope.variables.count < Self.maxVariables else {
            throw failure(
                "more than \(Self.maxVariables) variables are in scope; reuse existing ones with =",
                isLimit: true)
        }
        scope.variables.append(name)
    }

    private mutating func parseCommand() throws(TemplateError) -> Command {
        let offset = peekNonSpace().range.lowerBound
        var arguments: [Expression] = []
        reading: while true {
            _ = peekNonSpace()
            if let argument = try parseArgument() { arguments.append(argument) }
            let token = take()
            switch token.kind {
            case .space: continue
            case .rightDelimiter, .rightParenthesis:
                stepBack()
                break reading
            case .pipe: break reading
            default: throw unexpected(token, in: "operand")
            }
        }
        guard !arguments.isEmpty else { throw failure("empty command") }
        return Command(arguments, at: offset)
    }

    /// Parses a term and the fields that follow it.
    private mutating func parseArgument() throws(TemplateError) -> Expression? {
        guard let term = try parseTerm() else { return nil }
        guard peek().kind == .field else { return term }
        let offset = peek().range.lowerBound
        var fields: [String] = []
        while peek().kind == .field { fields.append(String(source.text(take()).dropFirst())) }
        switch term.kind {
        case .fields(let first): return Expression(.fields(first + fields), at: offset)
        case .variable(let name, let first):
            return Expression(.variable(name, fields: first + fields), at: offset)
        case .bool, .text, .number, .null, .dot:
            let text = String(decoding: Quoting.quote(term.text), as: UTF8.self)
            throw failure("unexpected . after term \(text)")
        case .function, .pipeline, .chain:
            return Expression(.chain(term, fields: fields), at: offset)
        }
    }

    private mutating func parseTerm() throws(TemplateError) -> Expression? {
        let token = takeNonSpace()
        let offset = token.range.lowerBound
        let text = source.text(token)
        switch token.kind {
        case .identifier:
            try check(function: text)
            return Expression(.function(text), at: offset)
        case .dot: return Expression(.dot, at: offset)
        case .keyword(.null): return Expression(.null, at: offset)
        case .variable:
            guard scope.variables.contains(text) else {
                throw failure("undefined variable \(Quoting.quote(text))")
            }
            return Expression(.variable(text, fields: []), at: offset)
        case .field: return Expression(.fields([String(text.dropFirst())]), at: offset)
        case .bool: return Expression(.bool(text == "true"), at: offset)
        case .character, .complexNumber, .number:
            return Expression(.number(try parseNumber(token)), at: offset)
        case .leftParenthesis:
            let pipeline = try nest { parser throws(TemplateError) in
                try parser.parsePipeline("parenthesized pipeline", until: .rightParenthesis)
            }
            return Expression(.pipeline(pipeline), at: pipeline.place)
        case .quotedText, .rawText:
            let quoted = Array(source.bytes[token.range])
            return Expression(.text(try unquote(token), quoted: quoted), at: offset)
        default:
            stepBack()
            return nil
        }
    }

    private func parseNumber(_ token: Token) throws(TemplateError) -> NumberLiteral {
        do throws(Failure) {
            guard token.kind == .character else { return try NumberLiteral(source.text(token)) }
            return try NumberLiteral(character: Array(source.bytes[token.range]))
        } catch {
            throw failure(error.reason)
        }
    }
}
