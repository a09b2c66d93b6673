/// The definition of a service, template or TCP proxy.
package protocol Definition: Hashable, Sendable {
    associatedtype Identity: Hashable, Sendable
    /// The settings that a file can contribute to definitions in other files.
    associatedtype Fragment: DefinitionFragment = Never
    /// Identifies the definition among those of its kind on this node.
    var identity: Identity { get }
    /// The name of the definition in messages.
    var title: String { get }
    /// The files that the definition reads or writes. They can be in a definition directory without
    /// being definitions.
    var referencedFiles: [String] { get }

    /// Applies the fragments to the items.
    static func applyFragments(in content: inout ParsedFile<Self>)
    /// Combines a definition from the store, which states `settings`, with the local definitions.
    func overriding(_ local: [Self], settings: Set<String>) throws(DefinitionError) -> Self
}

extension Definition {
    package var referencedFiles: [String] { [] }

    package static func applyFragments(in content: inout ParsedFile<Self>) {}

    package func overriding(_ local: [Self], settings: Set<String>) throws(DefinitionError) -> Self
    {
        self
    }
}

/// Settings that apply across files, such as a top-level check.
package protocol DefinitionFragment: Equatable, Sendable {
    /// Identifies the definitions that it applies to.
    var scope: String { get }
}

extension Never: DefinitionFragment {
    package var scope: String { "" }
}

/// The definitions and errors of a parsed file.
package struct ParsedFile<Item: Definition>: Sendable {
    /// The valid definitions.
    package var items: [Item] = []
    /// Settings that apply across files.
    package var fragments: [Item.Fragment] = []
    /// Whether the fragments are only inferred from a file that cannot be parsed.
    package var areFragmentsGuessed = false
    /// The normalized names of the settings that each item states explicitly.
    package var statedSettings: [Item.Identity: Set<String>] = [:]
    /// The errors in the remaining definitions.
    package var errors: [DefinitionError] = []
    /// Whether the whole file was parsed, even if some definitions were rejected as untrusted.
    package var isFullyParsed: Bool { errors.allSatisfy(\.requiresTrust) }
    /// Settings and files that have no effect.
    package var warnings: [DefinitionError] = []

    /// Creates a result without definitions.
    package init() {}
}
