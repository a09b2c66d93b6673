import Synchronization
import Testing

@testable import KVClient

@Suite("A range that retries rejections")
struct RetriedRangeTests {
    /// Each attempt fails with the next kind of error.
    private final class Rejections: AsyncSequence, AsyncIteratorProtocol, Sendable {
        typealias Failure = KVClientError
        private let kinds: Mutex<[KVClientError.Kind]>

        init(_ kinds: [KVClientError.Kind]) { self.kinds = Mutex(kinds) }

        func makeAsyncIterator() -> Rejections { self }

        func next(isolation: isolated (any Actor)?) async throws(KVClientError) -> RangeUpdate? {
            throw KVClientError(kinds.withLock { $0.removeFirst() }, cause: "rejected")
        }
    }

    @Test("a repeated rejection is reported once, and hides no other kind")
    func changedRejection() async {
        let login = KVClientError.Kind.refused(.invalidArgument)
        let denial = KVClientError.Kind.refused(.permissionDenied)
        let range = Rejections([login, login, denial, denial, .cancelled])
        var reported: [KVClientError.Kind] = []
        for await case .interrupted(let error) in range.retryingRejections(backoff: Backoff()) {
            reported.append(error.kind)
        }
        #expect(reported == [login, denial])
    }
}
