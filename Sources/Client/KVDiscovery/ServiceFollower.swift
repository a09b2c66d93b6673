import KVClient

/// Watches one service's instances and overrides, and reports each new list.
actor ServiceFollower {
    private let client: KVClient
    private let service: String
    private let keys: InstanceKeys
    private let report: @Sendable ([ServiceInstance]) -> Void
    /// Receives each interruption, and nil at its end.
    private let onConnection: @Sendable (KVClientError?) -> Void
    private var feed: ServiceFeed

    init(
        _ client: KVClient, service: String, keys: InstanceKeys, cache: InstanceCache?,
        onConnection: @escaping @Sendable (KVClientError?) -> Void = { _ in },
        report: @escaping @Sendable ([ServiceInstance]) -> Void
    ) {
        self.client = client
        self.service = service
        self.keys = keys
        self.report = report
        self.onConnection = onConnection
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
                switch update {
                case .interrupted(let error): onConnection(error)
                case .state, .resumed: onConnection(nil)
                case .changes: break
                }
            }
        } catch {
            return error
        }
        return nil
    }

    private func rejectionOfInstances() async -> KVClientError? {
        var request = Etcd.RangeRequest.keys(.prefix(keys.servicePrefix(of: service)))
        request.countOnly = true
        do throws(KVClientError) {
            _ = try await client.range(request)
            return nil
        } catch {
            return error.isRetryable ? nil : error
        }
    }

    private func followOverrides() async -> KVClientError? {
        let overrides: FollowedRange = client.follow(.prefix(keys.overridesPrefix(of: service)))
        for await update in overrides.retryingRejections(backoff: .afterUsualRejection) {
            if case .interrupted(let error) = update, !error.isRetryable {
                guard error.kind == .refused(.permissionDenied) else { return error }
                // A user who has lost the whole role must not get the drained instances back.
                if let rejection = await rejectionOfInstances() { return rejection }
                feed.forgoOverrides().map(report)
            } else {
                feed.takeOverrides(update).map(report)
            }
        }
        return nil
    }
}
