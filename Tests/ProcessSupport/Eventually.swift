import Testing

/// Polls a condition outside this process until it holds, and fails the test after `limit`.
package func eventually(
    _ what: @autoclosure () -> String, limit: Duration = hangLimit,
    _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + limit
    while try await !condition() {
        try #require(ContinuousClock.now < deadline, "timed out waiting for: \(what())")
        try await Task.sleep(for: .milliseconds(10))
    }
}
