/// What a destination holds.
package enum FileContents: Equatable, Sendable {
    case missing
    case bytes([UInt8])

    package var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
}

/// What the next run of the agent must know about a destination.
package struct FileRecord: Equatable, Sendable {
    package var template: String
    package var command: String?
    /// Whether the command has succeeded since the file was written.
    package var isLoaded: Bool = true
    /// What to put back, because the destination may hold contents that have not passed the checks.
    package var beforeCheck: FileContents?
    /// What the destination held before the new contents, until the command succeeds again.
    package var fallback: FileContents?
    /// For a file without a command, the path of the file whose rounds it shares.
    package var companion: String?

    /// Otherwise the file needs a round even if it has no new contents.
    package var isFinished: Bool { isLoaded && beforeCheck == nil }

    package init(template: String, command: String?) {
        self.template = template
        self.command = command
    }
}
