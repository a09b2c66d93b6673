import KVClient
import MartletSettings

/// The keys that a command writes, grants, marks or purges, as the user has named them.
///
/// An unset variable leaves an empty argument, or only the slashes around it. Such an argument covers
/// every key, so it needs `--all`. `ChangeSession.checkIsOneDirectory` has the rule that needs the store.
package struct Selection: Sendable {
    /// What the argument stands for.
    package enum Extent: Equatable, Sendable {
        case key
        case prefix
        /// A prefix that gets a slash if it ends in a letter or digit.
        case directory
        case fromKey
        case range(end: [UInt8])

        package func range(of start: [UInt8]) -> KeyRange {
            switch self {
            case .key: .key(start)
            case .prefix: .prefix(start)
            case .directory: .prefix(DirectoryPrefix(start).bytes)
            case .fromKey: .from(start)
            case .range(let end): .range(start, end)
            }
        }
    }

    package let text: String
    package let range: KeyRange

    package init(_ text: String, _ extent: Extent, all: Bool) throws(ChangeError) {
        let isOpenEnded: Bool = [.prefix, .directory, .fromKey].contains(extent)
        if all, !Self.coversAllKeys(text) {
            throw ChangeError(
                .usage, "--all covers every key of the store; omit it, or omit the key or prefix")
        } else if !all, text.isEmpty {
            throw ChangeError(
                .usage,
                "the key or prefix is missing or empty; check for an unset variable. For all keys "
                    + "of the store, write --all in its place")
        } else if !all, isOpenEnded, Self.coversAllKeys(text) {
            throw ChangeError(
                .usage,
                "the prefix \(text) has no name, so it covers the keys of everyone; check for an "
                    + "unset variable. If you mean all those keys, add --all")
        }
        self.text = text
        range = (all && extent == .key ? .prefix : extent).range(of: text.rawBytes)
    }

    /// Whether a prefix is empty, or consists of slashes.
    static func coversAllKeys(_ prefix: String) -> Bool {
        prefix.utf8.allSatisfy { $0 == DirectoryPrefix.slash }
    }
}

/// A command's KEY argument, which covers a key and the keys under it.
package struct Subtree: Equatable, Sendable {
    package let text: String
    /// Whether it covers only the key itself.
    private let isKey: Bool

    package init(text: String, isKey: Bool = false) {
        self.text = text
        self.isKey = isKey
    }

    /// For a printed command, which never has an empty prefix.
    var placeholderText: String { text.isEmpty ? "PREFIX" : text.shellQuoted }

    /// `config` covers that key and all keys under `config/`. An argument that does not end in a
    /// letter or digit is a plain prefix.
    package var ranges: [KeyRange] {
        guard !isKey else { return [.key(text.rawBytes)] }
        let prefix = DirectoryPrefix(text.rawBytes)
        return (prefix.hasAddedSlash ? [.key(text.rawBytes)] : []) + [.prefix(prefix.bytes)]
    }
}
