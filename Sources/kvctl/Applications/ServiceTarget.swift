import ArgumentParser

/// The value of `kvctl run --service`.
struct ServiceTarget: ExpressibleByArgument, CustomStringConvertible, Sendable {
    let service: String
    let id: String?

    init?(argument: String) {
        let parts: [Substring] = argument.split(
            separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard !parts.contains("") else { return nil }
        service = String(parts[0])
        id = parts.dropFirst().first.map(String.init)
    }

    var description: String { id.map { "\(service)/\($0)" } ?? service }
}
