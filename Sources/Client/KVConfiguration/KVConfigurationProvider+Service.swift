import KVRollouts
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// Applies changes from the store until the service group shuts down or the task is cancelled,
    /// and then removes the subscriber's status. It also returns if the client is shut down.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await reports?.setRetired(false)
        await cancelWhenGracefulShutdown { await self.follow() }
        await reports?.setRetired(true)
    }

    /// Follows the store until the task is cancelled.
    func follow() async {
        var follower = StoreFollower(self)
        await follower.run()
    }
}
