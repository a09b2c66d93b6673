/// Parses a template's tokens into its named definitions.
struct Parser {
    /// The maximum nesting of blocks, parentheses and definitions. Each level uses stack space,
    /// both in parsing and in rendering.
    static let maxDepth = 100
    /// The maximum number of variables in scope.
    static let maxVariables = 1_000
    /// The maximum size of a template.
    static let maxBytes = 4 << 20

    let source: SourceText
    private let tokens: [Token]
    private let functions: Set<String>
    private let refusals: [String: String]
    /// The index of the next token.
    private var next = 0
    /// The index of the furthest token examined, whose line appears in error messages.
    private var furthest = 0
    private(set) var depth = 0
    private(set) var definitions: [[UInt8]: [Statement]] = [:]

    /// The state that a nested definition does not inherit.
    struct Scope {
        var variables = ["$"]
        var rangeDepth = 0
        /// The line on which the current action begins.
        var actionLine: Int?
    }
    var scope = Scope()

    /// All definitions of a template, including the top-level one.
    static func definitions(
        of source: SourceText, functions: Set<String>, refusals: [String: String]
    ) throws(TemplateError) -> [[UInt8]: [Statement]] {
        guard source.bytes.count <= maxBytes else {
            let reason = "the template is longer than \(maxBytes) bytes; split it"
            throw TemplateError(
                kind: .limit, name: source.name, line: 1, column: nil,
                message: "template: \(source.name):1: \(reason)")
        }
        var parser = Parser(source, functions, refusals)
        try parser.parseAll()
        return parser.definitions
    }

    private init(_ source: SourceText, _ functions: Set<String>, _ refusals: [String: String]) {
        self.source = source
        self.functions = functions
        self.refusals = refusals
        tokens = Lexer.tokens(of: source, isFunction: functions.contains)
    }

    // MARK: - Tokens

    /// Consumes the next token. At the end of the input, it keeps returning `end`.
    mutating func take() -> Token {
        let index = min(next, tokens.count - 1)
        next = index + 1
        furthest = max(furthest, index)
        return tokens[index]
    }

    mutating func stepBack(_ count: Int = 1) { next -= count }

    mutating func peek() -> Token {
        let token = take()
        stepBack()
        return token
    }

    mutating func takeNonSpace() -> Token {
        while true {
            let token = take()
            if token.kind != .space { return token }
        }
    }

    /// Consumes whitespace, and returns the next token without consuming it.
    mutating func peekNonSpace() -> Token {
        let token = takeNonSpace()
        stepBack()
        return token
    }

    func failure(_ reason: String, isLimit: Bool = false) -> TemplateError {
        let line = tokens[furthest].line
        return TemplateError(
            kind: isLimit ? .limit : .syntax, name: source.name, line: line, column: nil,
            message: "template: \(source.name):\(line): \(reason)", remedy: Remedy.of(reason))
    }

    func unexpected(_ token: Token, in context: String) -> TemplateError {
        guard case .fault(let reason) = token.kind else {
            return failure("unexpected \(source.name(token)) in \(context)")
        }
        guard let line = scope.actionLine, line != token.line else { return failure(reason) }
        let start = reason.hasSuffix(" action") ? " started at" : " in action started at"
        return failure("\(reason)\(start) \(source.name):\(line)")
    }

    mutating func expectRightDelimiter(_ context: String) throws(TemplateError) {
        let token = takeNonSpace()
        guard token.kind == .rightDelimiter else { throw unexpected(token, in: context) }
    }

    func check(function name: String) throws(TemplateError) {
        guard !functions.contains(name), BuiltInFunction(rawValue: name) == nil else { return }
        let reason = refusals[name].map { ": \($0)" } ?? ""
        throw failure("function \(Quoting.quote(name)) not defined\(reason)")
    }

    /// Parses a nested construct, enforcing `maxDepth`.
    mutating func nest<Result>(
        _ read: (inout Parser) throws(TemplateError) -> Result
    ) throws(TemplateError) -> Result {
        guard depth < Self.maxDepth else {
            throw failure(
                "blocks and parentheses are nested more than \(Self.maxDepth) levels deep; "
                    + "move a part into a separate template", isLimit: true)
        }
        depth += 1
        defer { depth -= 1 }
        return try read(&self)
    }

    // MARK: - Definitions

    private mutating func parseAll() throws(TemplateError) {
        var root: [Statement] = []
        while peek().kind != .end {
            if peek().kind == .leftDelimiter {
                let delimiter = next
                _ = take()
                if takeNonSpace().kind == .keyword(.define) {
                    try parseDefinition()
                    continue
                }
                next = delimiter
            }
            switch try parseStatement() {
            case .statement(let statement): root.append(statement)
            case .stop(let stop): throw failure("unexpected \(name(stop))")
            }
        }
        try define(Array(source.name.utf8), root)
    }

    private mutating func parseDefinition() throws(TemplateError) {
        let context = "define clause"
        let name = try parseName(context)
        try expectRightDelimiter(context)
        try define(name, try parseOwnBody(context))
    }

    /// Parses the body of a definition in a new scope.
    mutating func parseOwnBody(_ context: String) throws(TemplateError) -> [Statement] {
        let outer = scope
        scope = Scope()
        let (body, stop) = try nest { parser throws(TemplateError) in try parser.parseBody() }
        scope = outer
        guard case .end = stop else { throw failure("unexpected \(name(stop)) in \(context)") }
        return body
    }

    mutating func define(_ name: [UInt8], _ body: [Statement]) throws(TemplateError) {
        if let earlier = definitions[name], !earlier.isBlank {
            guard body.isBlank else {
                let quoted = String(decoding: Quoting.quote(name), as: UTF8.self)
                throw failure("template: multiple definition of template \(quoted)")
            }
            return
        }
        definitions[name] = body
    }

    /// Parses a template name, which must be a string literal.
    mutating func parseName(_ context: String) throws(TemplateError) -> [UInt8] {
        let token = takeNonSpace()
        guard token.kind == .quotedText || token.kind == .rawText else {
            throw unexpected(token, in: context)
        }
        return try unquote(token)
    }

    func unquote(_ token: Token) throws(TemplateError) -> [UInt8] {
        guard let text = Quoting.unquote(Array(source.bytes[token.range])) else {
            throw failure("invalid syntax")
        }
        return text
    }
}
