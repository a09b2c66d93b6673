import KVClient
import NIOCore
import Synchronization
import Testing

@testable import MartletAgentCore

@Suite("The probe of the agent's contact with the leader") struct ContactProbeTests {
    /// A clock, and a store that responds at once or is silent until the timeout.
    private final class World: Sendable {
        let now: Mutex<NIODeadline> = Mutex(.uptimeNanoseconds(1))
        let header: Mutex<Etcd.ResponseHeader?> = Mutex(Etcd.ResponseHeader())
        let events: Mutex<[ContactProbe.Event]> = Mutex([])
    }

    private let world: World
    private let probe: ContactProbe

    init() {
        let world = World()
        self.world = world
        probe = ContactProbe(
            now: { world.now.withLock { $0 } },
            read: { (timeout) throws(KVClientError) in
                if let header = world.header.withLock({ $0 }) { return header }
                world.now.withLock { $0 = $0 + TimeAmount(timeout) }
                throw KVClientError(.cancelled, cause: "no response")
            })
    }

    private func step(_ inspect: @Sendable (ContactProbe.Event) -> Void = { _ in }) async
        -> [ContactProbe.Event]
    {
        let next: NIODeadline = await probe.probe { event in
            inspect(event)
            world.events.withLock { $0.append(event) }
        }
        world.now.withLock { $0 = max($0, next) }
        return world.events.withLock { exchange(&$0, with: []) }
    }

    @Test(
        "an outage is reported on time, and a write waits until reads work again",
        arguments: [false, true])
    func outage(isRestored: Bool) async throws {
        #expect(await step() == [.succeeded])
        #expect(probe.recovery == nil)
        world.header.withLock { $0 = nil }
        #expect(await step() == [.failed])
        try probe.checkContact()
        #expect(await step() == [.failed])
        let now: NIODeadline = world.now.withLock { $0 }
        #expect(now == .uptimeNanoseconds(1) + .seconds(5))
        #expect(throws: ConsulError.self) { try probe.checkContact() }
        #expect(await step() == [.lost, .failed])

        let recovery: ChangeSignal = try #require(probe.recovery)
        var header = Etcd.ResponseHeader()
        header.memberID = 2
        header.clusterID = isRestored ? 2 : 0
        world.header.withLock { [header] in $0 = header }
        let events: [ContactProbe.Event] = await step { event in
            #expect(recovery.hasFired == (event == .succeeded))
        }
        #expect(events == [.moved(isNewCluster: isRestored), .succeeded])
        try probe.checkContact()
        #expect(probe.recovery == nil)
    }
}
