#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Words a program's failure for the store, so that whoever waits for the change can find its cause.
package struct FailureWording: Sendable {
    /// Precedes a command's output in a reason.
    package static let outputMark: String = "; output: "
    /// The help of the flag that sets `includesOutput`.
    package static let flagHelp: String = """
        Add the last lines of stderr to a reported failure. They can contain secrets, and everybody \
        who may read martlet/instances/, martlet/apps/ or martlet/rollouts/ sees them.
        """
    private static let maxLines: Int = 5
    private static let maxCharacters: Int = 500

    private let includesOutput: Bool

    package init(includesOutput: Bool) {
        self.includesOutput = includesOutput
    }

    package func text(_ reason: String, output: String) -> String {
        let lines: [Substring] = output.split(whereSeparator: \.isNewline).suffix(Self.maxLines)
        let tail: Substring = lines.joined(separator: " | ").suffix(Self.maxCharacters)
        return "\(reason); see the log of process \(getpid()) on \(HostName.current)"
            + (includesOutput && !tail.isEmpty ? Self.outputMark + tail : "")
    }
}
