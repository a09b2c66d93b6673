import MartletTextDecoding

/// A syntax node that an error message can refer to.
protocol Node: AnyObject, Sendable {
    /// The byte offset as Go reports it: a chain of fields begins at its second field.
    var place: Int { get }
    /// The node in Go's canonical form, with normalized whitespace.
    var text: [UInt8] { get }
}

/// An operand: a literal, a name with its fields, or a parenthesized pipeline.
final class Expression: Node {
    enum Kind: Sendable {
        case dot
        case null
        case bool(Bool)
        case number(NumberLiteral)
        /// A string literal's value and its source text.
        case text([UInt8], quoted: [UInt8])
        /// Fields of the dot.
        case fields([String])
        case variable(String, fields: [String])
        case function(String)
        case pipeline(Pipeline)
        /// Fields of a function's or pipeline's result.
        case chain(Expression, fields: [String])
    }

    let kind: Kind
    let place: Int

    init(_ kind: Kind, at offset: Int) {
        self.kind = kind
        self.place = offset
    }

    private static func join(_ fields: [String]) -> String { fields.map { "." + $0 }.joined() }

    var text: [UInt8] {
        switch kind {
        case .dot: Array(".".utf8)
        case .null: Array("nil".utf8)
        case .bool(let value): Array("\(value)".utf8)
        case .number(let number): Array(number.text.utf8)
        case .text(_, let quoted): quoted
        case .fields(let fields): Array(Self.join(fields).utf8)
        case .variable(let name, let fields): Array((name + Self.join(fields)).utf8)
        case .function(let name): Array(name.utf8)
        case .pipeline(let pipeline): Array("(".utf8) + pipeline.text + Array(")".utf8)
        case .chain(let start, let fields): start.text + Array(Self.join(fields).utf8)
        }
    }
}

/// A function with its arguments, or a single value.
final class Command: Node {
    /// Never empty.
    let arguments: [Expression]
    let place: Int

    init(_ arguments: [Expression], at offset: Int) {
        self.arguments = arguments
        self.place = offset
    }

    var text: [UInt8] { Array(arguments.map(\.text).joined(separator: [0x20])) }
}

/// Commands that each pass their result to the next, and the variables that receive the last
/// result.
final class Pipeline: Node {
    let variables: [String]
    /// Whether it assigns to existing variables (`=`) instead of declaring new ones (`:=`).
    let isAssignment: Bool
    let commands: [Command]
    let place: Int

    init(variables: [String], isAssignment: Bool, _ commands: [Command], at offset: Int) {
        self.variables = variables
        self.isAssignment = isAssignment
        self.commands = commands
        self.place = offset
    }

    var text: [UInt8] {
        let names = variables.joined(separator: ", ")
        let symbol: String = isAssignment ? " = " : " := "
        let start = variables.isEmpty ? "" : names + symbol
        return Array(start.utf8) + commands.map(\.text).joined(separator: Array(" | ".utf8))
    }
}

/// A pipeline whose result is written.
final class Action: Node {
    let pipeline: Pipeline
    let place: Int
    private let delimiters: Delimiters

    init(_ pipeline: Pipeline, at offset: Int, delimiters: Delimiters) {
        self.pipeline = pipeline
        self.place = offset
        self.delimiters = delimiters
    }

    var text: [UInt8] {
        Array(delimiters.left.utf8) + pipeline.text + Array(delimiters.right.utf8)
    }
}

/// A `template` action, or the invocation that `block` generates.
final class TemplateCall: Node {
    let name: [UInt8]
    let data: Pipeline?
    let place: Int
    private let delimiters: Delimiters

    init(_ name: [UInt8], data: Pipeline?, at offset: Int, delimiters: Delimiters) {
        self.name = name
        self.data = data
        self.place = offset
        self.delimiters = delimiters
    }

    var text: [UInt8] {
        Array("\(delimiters.left)template ".utf8) + Quoting.quote(name)
            + (data.map { [0x20] + $0.text } ?? []) + Array(delimiters.right.utf8)
    }
}

/// A statement in a template's body.
indirect enum Statement: Sendable {
    case text(ArraySlice<UInt8>)
    case action(Action)
    /// `if` or `with`; the first arm whose pipeline is true runs.
    case branch(isWith: Bool, arms: [Arm], otherwise: [Statement]?)
    case range(Arm, otherwise: [Statement]?)
    case template(TemplateCall)
    case breakLoop
    case continueLoop

    struct Arm: Sendable {
        let pipeline: Pipeline
        let body: [Statement]
    }
}

extension [Statement] {
    /// Whether the body is only whitespace, so that another definition may replace it.
    var isBlank: Bool {
        allSatisfy { statement in
            guard case .text(let text) = statement else { return false }
            let bytes = [UInt8](text)
            return Characters(bytes).allSatisfy(\.scalar.properties.isWhitespace)
        }
    }
}
