import KVClient
import KVRollouts
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// Applies changes from the store until the service group shuts down or the task is cancelled,
    /// and then removes the subscriber's status. It also returns if the client is shut down.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await reports?.setRetired(false)
        reports?.describeProgram { $0.isReady = options.isReady == nil }
        await cancelWhenGracefulShutdown {
            async let _: Void? = self.crashes?.renew()
            async let _: Void = self.reportReadiness()
            async let _: Void = self.reportReads()
            await self.follow()
        }
        // A service group cancels its services if one of them fails.
        let isGraceful: Bool = Task.isShuttingDownGracefully
        async let recorded: Void? = isGraceful ? crashes?.recordGracefulShutdown() : nil
        await reports?.setRetired(true)
        await recorded
    }

    /// A staged value begins to affect the program when that reads its setting.
    private func reportReads() async {
        guard let reports else { return }
        var known: Int = 0
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let version: Int = current.reads.version
            if version != known { await reports.refresh() }
            known = version
        }
    }

    private func reportReadiness() async {
        guard let reports, let isReady = options.isReady else { return }
        await ReadinessCheck(isReady: isReady).poll { outcome in
            let isReady: Bool = outcome == .ready
            reports.describeProgram { $0.isReady = isReady }
            await reports.refresh()
        }
    }

    /// Follows the store until the task is cancelled.
    func follow() async {
        var follower = StoreFollower(self)
        await follower.run()
    }
}
