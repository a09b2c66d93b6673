import KVClient

/// Why a change was refused, or has failed.
package struct ChangeError: Error, Equatable, CustomStringConvertible {
    package enum Kind: Equatable, Sendable {
        /// The request is wrong, whatever the store contains.
        case usage
        /// It covers other keys than the user can have meant.
        case selection
        case tooLarge
        case secret
        case noConsent
        case unconfirmedChange
        case invalidValue
        /// Another client has written since the plan was made.
        case conflict
        /// A write may have been applied. `check` is a command that reveals it.
        case outcomeUnknown(KVClientError, check: String)
        case other
    }

    package let kind: Kind
    package var lines: [String]

    package var description: String { lines.joined(separator: "\n") }

    package init(_ kind: Kind, _ lines: String...) { self.init(kind, lines: lines) }

    package init(_ text: String) { self.init(.other, lines: [text]) }

    package init(_ kind: Kind, lines: [String]) {
        self.kind = kind
        self.lines = lines
    }
}

/// A computed plan that the server has not taken, or only in part.
package struct IncompleteChange: Error {
    /// What is known to be written.
    package let result: ChangeResult
    package var cause: ChangeError
}
