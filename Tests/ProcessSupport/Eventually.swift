import Testing

/// Polls a condition outside this process until it holds, and fails the test at the hang limit.
package func eventually(
    _ what: @autoclosure () -> String, _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + hangLimit
    while try await !condition() {
        try #require(ContinuousClock.now < deadline, "timed out waiting for: \(what())")
        try await Task.sleep(for: .milliseconds(10))
    }
}
