/// What the planner needs from a file's definition. Commands are opaque identifiers.
package struct FileSettings: Equatable, Sendable {
    package enum Check: Hashable, Sendable {
        /// Reads the staged file, before it replaces the destination.
        case staged
        /// Reads the destinations, as `nginx -t` does. Files can share such a command.
        case inPlace(String)
    }

    /// The destination of its template; another path than its own for a file of `writeToFile`.
    package var template: String
    package var command: String?
    package var check: Check?

    package init(template: String, command: String?, check: Check?) {
        self.template = template
        self.command = command
        self.check = check
    }

    var group: FileGroup { command.map(FileGroup.command) ?? .template(template) }
}

/// Files that are checked, loaded and restored together. A group has one round at a time.
package enum FileGroup: Hashable, Comparable, Sendable {
    /// The files of a template without a reload command.
    case template(String)
    /// The files that share a reload command.
    case command(String)

    var hasCommand: Bool { if case .command = self { true } else { false } }
}

/// The result of a template for one destination.
package struct RenderedFile: Sendable {
    let contents: [UInt8]
    /// The store's revisions that caused the rendering, as far as they are known.
    let revisions: Set<Int64>
    /// Whether to install it even if the contents are the same as last time.
    let isForced: Bool

    package init(_ contents: [UInt8], revisions: Set<Int64> = [], isForced: Bool = false) {
        self.contents = contents
        self.revisions = revisions
        self.isForced = isForced
    }
}
