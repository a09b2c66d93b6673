import KVClient

/// The instances of a service, delivered again whenever they change.
///
/// The first list comes from a server, or from the cache file if no endpoint is reachable.
/// Overrides are applied. A slow consumer skips to the latest list. The sequence ends when its task
/// is cancelled.
public struct ServiceInstances: AsyncSequence, Sendable {
    fileprivate let client: KVClient
    fileprivate let service: String
    fileprivate let keys: InstanceKeys
    fileprivate let cache: InstanceCache?

    /// One consumer's position in the sequence.
    public struct Iterator: AsyncIteratorProtocol {
        private var lists: AsyncStream<Result<[ServiceInstance], KVClientError>>.Iterator

        fileprivate init(_ instances: ServiceInstances) {
            let (stream, continuation) = AsyncStream.makeStream(
                of: Result<[ServiceInstance], KVClientError>.self,
                bufferingPolicy: .bufferingNewest(1))
            let follower = ServiceFollower(
                instances.client, service: instances.service, keys: instances.keys,
                cache: instances.cache
            ) { continuation.yield(.success($0)) }
            let following: Task<Void, Never> = Task {
                if let error = await follower.run() { continuation.yield(.failure(error)) }
                continuation.finish()
            }
            continuation.onTermination = { _ in following.cancel() }
            lists = stream.makeAsyncIterator()
        }

        /// The next list; nil if the task is cancelled.
        public mutating func next() async throws(KVClientError) -> [ServiceInstance]? {
            try await lists.next()?.get()
        }
    }

    /// Starts watching.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension KVClient {
    /// Watches the instances of a service that are in service: `for try await instances in
    /// client.instances(of: "web")`.
    ///
    /// - Parameters:
    ///   - service: the service's name.
    ///   - keys: the layout of the instance keys.
    ///   - cachePath: a file that caches the last list, for startup while no endpoint is reachable.
    public func instances(
        of service: String, keys: InstanceKeys = InstanceKeys(), cachePath: String? = nil
    ) -> ServiceInstances {
        ServiceInstances(
            client: self, service: service, keys: keys,
            cache: cachePath.map { InstanceCache(path: $0, keys: keys) })
    }
}
