/// Polls an application's readiness check, with the timing of `kvctl run --ready`.
package struct ReadinessCheck: Sendable {
    package enum Outcome: Equatable {
        case ready
        case unready(reason: String)
    }

    private static let interval: Duration = .seconds(1)
    private static let firstInterval: Duration = .milliseconds(50)
    private static let timeout: Duration = .seconds(3)

    private let isReady: @Sendable () async throws -> Bool

    package init(isReady: @escaping @Sendable () async throws -> Bool) { self.isReady = isReady }

    /// Reports the first outcome and each change of readiness, until the task is cancelled.
    package func poll(_ report: (Outcome) async -> Void) async {
        var wasReady: Bool?
        var pause: Duration = Self.firstInterval
        while !Task.isCancelled {
            let call = LimitedCall { await check() }
            let outcome: Outcome =
                await call.value(within: Self.timeout) ?? .unready(reason: "it timed out")
            guard !Task.isCancelled else { return }
            if wasReady != (outcome == .ready) { await report(outcome) }
            wasReady = outcome == .ready
            // Checks that hang must not pile up.
            await call.waitUntilEnded()
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, Self.interval)
        }
    }

    private func check() async -> Outcome {
        do {
            return try await isReady() ? .ready : .unready(reason: "it returned false")
        } catch {
            return .unready(reason: "\(error)")
        }
    }
}
