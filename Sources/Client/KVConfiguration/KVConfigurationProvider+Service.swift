import EtcdWire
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

    /// Follows the store until the task is cancelled. It starts over after a change of the secret marks,
    /// because the copies of a secret are found as the values are parsed.
    func follow() async {
        while let marks = await followUntilMarksChange() {
            adopt(marks)
            // Otherwise the file is as it was, and lists the secrets that the program has yet to get.
            if current.hasReadStore { writeCache() }
        }
    }

    private func followUntilMarksChange() async -> SecretMarks? {
        await withTaskGroup(of: SecretMarks?.self) { group in
            group.addTask {
                var follower = StoreFollower(self)
                await follower.run()
                return nil
            }
            group.addTask { await self.changedMarks() }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }
}
