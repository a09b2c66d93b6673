/// Allows `for try await update in client.watch(options)`. The loop ends when its task is
/// cancelled, and throws if the server rejects the watch.
extension Watch: AsyncSequence {
    /// An iterator over a watch. Iterators of the same watch divide its updates between them.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate let watch: Watch

        /// The next update; nil if the task is cancelled.
        public func next() async throws(KVClientError) -> WatchUpdate? {
            do throws(KVClientError) {
                return try await watch.next()
            } catch {
                guard error.kind != .cancelled else { return nil }
                throw error
            }
        }
    }

    /// Starts iterating.
    public nonisolated func makeAsyncIterator() -> Iterator { Iterator(watch: self) }
}
