import MartletDurableLog
import MartletRaftCore
import Testing

@testable import MartletSimulation

/// The reason for the deployment guide's requirement on disks. Batches are aligned to 512 bytes, so
/// several share a physical sector of 4 KiB.
@Suite("A power cut that garbles a whole physical sector")
struct PhysicalSectorTests {
    /// Syncs one entry at a time, and cuts the power before the last one is synced. Entry N is in
    /// the 512-byte sector N + 2.
    private func recover(cutAt last: UInt64, sectorBytes: Int) throws -> RecoveredLog {
        var disk = SimulatedDisk(random: RandomStream(seed: 1))
        let identity = DirectoryIdentity(
            clusterID: 1, memberID: 1, directoryID: DirectoryID(high: 1, low: 1))
        var settings = DurableLogSettings()
        settings.segmentByteCount = 16 << 10
        let base = LogBase(index: 0, term: 1, chain: 0, configuration: [])
        try LogRecovery.initialize(&disk, identity: identity, base: base, settings: settings)
        var log = DurableLog(
            continuing: try LogRecovery.open(&disk, identity: identity), identity: identity,
            settings: settings)
        for index in 0...last {
            if index > 0 {
                let entry = LogEntry(index: index, term: 1, bytes: [1])
                log.append(.init(entries: [entry]), token: index, commitIndex: index - 1)
            }
            if index == last { disk.powerFailsAtCall = disk.callCount + 2 }
            var outputs: [LogOutput] = []
            log.drain(into: &outputs)
            try #require(index < 2 || outputs.contains(.durable(token: index - 1)))
            for case .perform(let operation) in outputs {
                log.completed(operation.perform(on: &disk))
            }
        }
        disk.tear = SimulatedDisk.Tear(fate: .garbled, physicalSectorBytes: sectorBytes)
        disk.crash()
        return try LogRecovery.open(&disk, identity: identity)
    }

    @Test("a disk that damages only the bytes being written loses no synced entry")
    func supported() throws {
        for last in UInt64(1)...14 {
            #expect(try recover(cutAt: last, sectorBytes: 512).lastIndex == last - 1)
        }
    }

    @Test("any other disk loses up to seven synced batches, and recovery cannot tell")
    func unsupported() throws {
        for last in UInt64(6)...13 {
            let log: RecoveredLog = try recover(cutAt: last, sectorBytes: 4_096)
            #expect(log.lastIndex == 5 && log.tornTail == nil)
        }
        #expect(try recover(cutAt: 14, sectorBytes: 4_096).lastIndex == 13)
    }

    @Test(
        "a lone member then starts without entries that it has committed", arguments: [512, 4_096])
    func loneMember(sectorBytes: Int) {
        var scenario = Scenario()
        (scenario.members, scenario.settings.log.segmentByteCount) = (1, 64 << 10)
        let checks: [String] = (60..<68).compactMap { call in
            scenario.powerFailure = Scenario.PowerFailure(
                member: 0, call: call, tear: .init(fate: .garbled, physicalSectorBytes: sectorBytes)
            )
            let world = SimulationRun(seed: 1, scenario: scenario)
            world.runUntil(10_000_000)
            return world.violation?.check
        }
        #expect(Set(checks) == (sectorBytes == 512 ? [] : ["SyncedDataDurability"]))
    }
}
