/// A YAML or JSON value with aliases and merge keys resolved. Scalars are kept as strings, because
/// the caller determines their type.
package struct YAMLNode: Sendable {
    package enum Content: Sendable {
        /// A plain scalar has neither quotes nor a block indicator.
        case scalar(String, isPlain: Bool, tag: String?)
        case sequence([YAMLNode])
        /// Keys may repeat; the last one takes precedence. Merged entries come first.
        case mapping([Entry])
    }

    /// One pair of a mapping.
    package struct Entry: Sendable {
        package let key: YAMLNode
        package let value: YAMLNode
        /// Whether a merge key (`<<`) contributed it.
        package var isMerged: Bool = false
    }

    package let content: Content
    /// The 1-based line.
    package let line: Int
    /// The 1-based column, in characters. It is known only for YAML.
    package var column: Int = 1
    /// Identifies a node within a YAML text. An alias has the number of its anchor.
    package var serialNumber: Int = 0

    /// The text of a scalar.
    package var text: String? {
        if case .scalar(let text, _, _) = content { text } else { nil }
    }

    /// Whether this is one of YAML's spellings of null.
    package var isNull: Bool {
        guard case .scalar(let text, isPlain: true, _) = content else { return false }
        return ["", "~", "null", "Null", "NULL"].contains(text)
    }

    /// Whether this is `<<`. It remains as a key only if its value could not be merged.
    package var isMergeKey: Bool {
        if case .scalar("<<", isPlain: true, _) = content { true } else { false }
    }
}
