import ArgumentParser

/// What a restore does about the members of its source.
enum FenceChoice: String, EnumerableFlag {
    case noFence = "no-fence"
    case fence

    var explanation: String {
        switch self {
        case .noFence: "For a test or a copy. The old members keep serving if they run."
        case .fence: "For a real disaster. The old members stop serving, now or when they return."
        }
    }

    static func help(for choice: FenceChoice) -> ArgumentHelp? { ArgumentHelp(choice.explanation) }
}
