import Configuration

/// The values that the greeter accepts.
struct Settings {
    struct Invalid: Error, CustomStringConvertible {
        let description: String
    }

    let greeting: String

    init(_ config: ConfigSnapshotReader) throws {
        greeting = config.string(forKey: "greeting", default: "hello")
        guard !greeting.isEmpty, !greeting.contains(where: \.isNewline) else {
            throw Invalid(description: "the greeting must be one line of text")
        }
    }
}
