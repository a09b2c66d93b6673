/// A followed range that also survives rejections, because a missing permission may be granted
/// later. It ends only when its task is cancelled or the client is shut down.
///
/// A rejection arrives once, as an interruption whose error is not retryable. A new state ends it.
/// One of another kind arrives too, because a failed login can hide a missing permission.
package struct RetriedRange<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable
where Base.Element == RangeUpdate, Base.Failure == KVClientError {
    fileprivate let base: Base
    fileprivate let backoff: Backoff
    fileprivate let onRejection: @Sendable (KVClientError) -> Void

    package struct Iterator: AsyncIteratorProtocol {
        private let range: RetriedRange
        /// Nil after a rejection.
        private var updates: Base.AsyncIterator?
        private var backoff: Backoff
        /// The kind of the last update, if that was a rejection.
        private var reported: KVClientError.Kind?

        fileprivate init(_ range: RetriedRange) {
            self.range = range
            updates = range.base.makeAsyncIterator()
            backoff = range.backoff
        }

        package mutating func next() async -> RangeUpdate? {
            while true {
                if updates == nil {
                    guard (try? await DedicatedExecutor.sleep(for: backoff.next())) != nil else {
                        return nil
                    }
                    updates = range.base.makeAsyncIterator()
                }
                do throws(KVClientError) {
                    let update: RangeUpdate? = try await updates?.next(isolation: nil)
                    // A range that has been readable is expected to be so again soon.
                    if case .state = update { backoff = .afterRejection }
                    reported = nil
                    return update
                } catch {
                    updates = nil
                    guard error.kind != .cancelled else { return nil }
                    guard error.kind != reported, !Task.isCancelled else { continue }
                    reported = error.kind
                    range.onRejection(error)
                    return .interrupted(error)
                }
            }
        }
    }

    package func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension AsyncSequence where Self: Sendable, Element == RangeUpdate, Failure == KVClientError {
    /// Starts the sequence again whenever it throws.
    package func retryingRejections(
        backoff: Backoff = .afterRejection,
        onRejection: @escaping @Sendable (KVClientError) -> Void = { _ in }
    ) -> RetriedRange<Self> {
        RetriedRange(base: self, backoff: backoff, onRejection: onRejection)
    }
}
