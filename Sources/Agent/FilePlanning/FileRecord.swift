/// What a destination holds.
package enum FileContents: Equatable, Sendable {
    case missing
    case bytes([UInt8])

    package var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
}

/// What the next run of the agent must know about a destination.
package struct FileRecord: Equatable, Sendable {
    /// Contents that were tried, and are not loaded. After a restart they return to their change.
    /// They would otherwise count as new, and hold back whatever has changed meanwhile.
    package struct Attempt: Equatable, Sendable {
        package let digest: UInt64
        package let change: Int

        package init(digest: UInt64, change: Int) {
            self.digest = digest
            self.change = change
        }

        /// FNV-1a. A collision only affects which files are tried together.
        static func digest(of contents: [UInt8]) -> UInt64 {
            contents.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        }
    }

    package var template: String
    package var command: String?
    /// Whether the command has succeeded since the file was written.
    package var isLoaded: Bool = true
    /// What to put back, because the destination may hold contents that have not passed the checks.
    package var beforeCheck: FileContents?
    /// What the service last loaded, until the command succeeds again.
    package var fallback: FileContents?
    package var attempt: Attempt?
    /// For a file without a command, the path of the file whose rounds it shares.
    package var leader: String?

    /// Otherwise the file needs a round even if it has no new contents.
    package var isFinished: Bool { isLoaded && beforeCheck == nil }

    package init(template: String, command: String?) {
        self.template = template
        self.command = command
    }
}
