import KVClient

/// Watches one service's instances and overrides, and reports each new list.
actor ServiceFollower {
    private let client: KVClient
    private let service: String
    private let keys: InstanceKeys
    private let report: @Sendable ([ServiceInstance]) -> Void
    private var feed: ServiceFeed

    init(
        _ client: KVClient, service: String, keys: InstanceKeys, cache: InstanceCache?,
        report: @escaping @Sendable ([ServiceInstance]) -> Void
    ) {
        self.client = client
        self.service = service
        self.keys = keys
        self.report = report
        feed = ServiceFeed(service: service, keys: keys, cache: cache)
    }

    /// Runs until the task is cancelled, or returns the error that ended a watch.
    func run() async -> KVClientError? {
        await withTaskGroup(of: KVClientError?.self) { group in
            group.addTask { await self.followInstances() }
            group.addTask { await self.followOverrides() }
            defer { group.cancelAll() }
            for await case let error? in group { return error }
            return nil
        }
    }

    private func followInstances() async -> KVClientError? {
        do throws(KVClientError) {
            for try await update in client.follow(.prefix(keys.servicePrefix(of: service))) {
                feed.takeInstances(update).map(report)
            }
        } catch {
            return error
        }
        return nil
    }

    private func followOverrides() async -> KVClientError? {
        let overrides: FollowedRange = client.follow(.prefix(keys.overridesPrefix(of: service)))
        for await update in overrides.retryingRejections(backoff: .afterUsualRejection) {
            if case .interrupted(let error) = update, !error.isRetryable {
                guard error.kind == .refused(.permissionDenied) else { return error }
                feed.forgoOverrides().map(report)
            } else {
                feed.takeOverrides(update).map(report)
            }
        }
        return nil
    }
}
