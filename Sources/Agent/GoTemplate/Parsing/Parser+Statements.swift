extension Parser {
    /// The action that terminates a list of statements.
    enum Stop {
        case end
        /// `else`, with the unconsumed keyword that follows it, as in `else if`.
        case otherwise(Token.Keyword?)
    }

    func name(_ stop: Stop) -> String {
        let word =
            switch stop {
            case .end: "end"
            case .otherwise: "else"
            }
        return source.delimiters.left + word + source.delimiters.right
    }

    enum Piece {
        case statement(Statement)
        case stop(Stop)
    }

    /// Parses statements up to an `end` or `else`.
    mutating func parseBody() throws(TemplateError) -> ([Statement], Stop) {
        var statements: [Statement] = []
        while peekNonSpace().kind != .end {
            switch try parseStatement() {
            case .statement(let statement): statements.append(statement)
            case .stop(let stop): return (statements, stop)
            }
        }
        throw failure("unexpected EOF")
    }

    mutating func parseStatement() throws(TemplateError) -> Piece {
        let token = takeNonSpace()
        switch token.kind {
        case .text: return .statement(.text(source.bytes[token.range]))
        case .leftDelimiter:
            scope.actionLine = token.line
            defer { scope.actionLine = nil }
            return try parseAction()
        default: throw unexpected(token, in: "input")
        }
    }

    private mutating func parseAction() throws(TemplateError) -> Piece {
        let token = takeNonSpace()
        if case .keyword(let keyword) = token.kind {
            switch keyword {
            case .block: return .statement(try parseBlock())
            case .break, .continue:
                return .statement(try parseLoopControl(keyword))
            case .else: return .stop(try parseElse())
            case .end:
                try expectRightDelimiter("end")
                return .stop(.end)
            case .if, .with, .range:
                return .statement(
                    try nest { parser throws(TemplateError) in try parser.parseControl(keyword) })
            case .template: return .statement(try parseTemplateCall())
            case .define, .null: break
            }
        }
        stepBack()
        let offset = peek().range.lowerBound
        let pipeline = try parsePipeline("command", until: .rightDelimiter)
        return .statement(
            .action(Action(pipeline, at: offset, delimiters: source.delimiters)))
    }

    private mutating func parseLoopControl(
        _ keyword: Token.Keyword
    ) throws(TemplateError) -> Statement {
        let name = "{{\(keyword.rawValue)}}"
        try expectRightDelimiter(name)
        guard scope.rangeDepth > 0 else { throw failure("\(name) outside {{range}}") }
        return keyword == .break ? .breakLoop : .continueLoop
    }

    private mutating func parseElse() throws(TemplateError) -> Stop {
        let token = peekNonSpace()
        if case .keyword(let keyword) = token.kind, keyword == .if || keyword == .with {
            return .otherwise(keyword)
        }
        try expectRightDelimiter("else")
        return .otherwise(nil)
    }

    /// Parses `if`, `with` or `range`, up to its `end`.
    private mutating func parseControl(
        _ keyword: Token.Keyword
    ) throws(TemplateError) -> Statement {
        let variableCount = scope.variables.count
        defer { scope.variables.removeSubrange(variableCount...) }
        var arms: [Statement.Arm] = []
        var otherwise: [Statement]?
        // Iterate, so that a long `else if` chain does not add nesting depth.
        reading: while true {
            let pipeline = try parsePipeline(keyword.rawValue, until: .rightDelimiter)
            if keyword == .range { scope.rangeDepth += 1 }
            let (body, stop) = try parseBody()
            if keyword == .range { scope.rangeDepth -= 1 }
            arms.append(Statement.Arm(pipeline: pipeline, body: body))
            switch stop {
            case .end: break reading
            case .otherwise(let next) where next == keyword: _ = take()
            case .otherwise:
                let (body, stop) = try parseBody()
                guard case .end = stop else { throw failure("expected end; found \(name(stop))") }
                otherwise = body
                break reading
            }
        }
        if keyword == .range { return .range(arms[0], otherwise: otherwise) }
        return .branch(isWith: keyword == .with, arms: arms, otherwise: otherwise)
    }

    private mutating func parseTemplateCall() throws(TemplateError) -> Statement {
        let context = "template clause"
        let offset = peekNonSpace().range.lowerBound
        let name = try parseName(context)
        var data: Pipeline?
        if takeNonSpace().kind != .rightDelimiter {
            stepBack()
            data = try parsePipeline(context, until: .rightDelimiter)
        }
        return .template(
            TemplateCall(name, data: data, at: offset, delimiters: source.delimiters))
    }

    /// Parses `block`, which defines a template and invokes it.
    private mutating func parseBlock() throws(TemplateError) -> Statement {
        let context = "block clause"
        let offset = peekNonSpace().range.lowerBound
        let name = try parseName(context)
        let data = try parsePipeline(context, until: .rightDelimiter)
        try define(name, try parseOwnBody(context))
        return .template(
            TemplateCall(name, data: data, at: offset, delimiters: source.delimiters))
    }
}
