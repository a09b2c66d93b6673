/// Why `YAMLTreeReader` rejected a text. Callers word the message, because only they know whether
/// it may quote the text.
package struct YAMLError: Error, Equatable {
    package enum Kind: Equatable, Sendable {
        /// Invalid UTF-8 or a control character, with libyaml's message.
        case encoding(String)
        /// A syntax error, with libyaml's message. `isTabIndented` flags the most common cause.
        case syntax(String, isTabIndented: Bool)
        case undefinedAlias(String)
        case aliasNotAllowed
        case duplicateKey(String)
        case tooDeep(limit: Int)
        case tooManyNodes(limit: Int)
        case excessiveAliasing
        case secondDocument
    }

    package let kind: Kind
    /// The 1-based line.
    package let line: Int
    /// The 1-based column, in characters.
    package let column: Int

    /// A description of the cause that quotes nothing from the text.
    package var summary: String {
        switch kind {
        case .encoding(let problem), .syntax(let problem, _): problem
        case .undefinedAlias: "an alias (*name) has no anchor (&name) before it"
        case .aliasNotAllowed: "aliases (*name) are not supported"
        case .duplicateKey: "a key appears twice"
        case .tooDeep(let limit): "lists and maps are nested more than \(limit) levels deep"
        case .tooManyNodes(let limit):
            "the value has more than \(limit) nodes once its aliases expand"
        case .excessiveAliasing:
            "aliases expand to more than \(YAMLTreeReader.maxAliasedNodes) values"
        case .secondDocument: "a second document begins here"
        }
    }
}
