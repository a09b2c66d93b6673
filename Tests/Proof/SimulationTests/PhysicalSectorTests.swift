import MartletDurableLog
import MartletRaftCore
import Testing

@testable import MartletSimulation

@Suite("A power cut that garbles a whole physical sector")
struct PhysicalSectorTests {
    private let identity: DirectoryIdentity = DirectoryIdentity(
        clusterID: 1, memberID: 1, directoryID: DirectoryID(high: 1, low: 1))

    /// Starts a log and syncs one entry at a time, but leaves the last one unsynced.
    private func append(through last: UInt64, padding: Int, on disk: inout SimulatedDisk) throws {
        var settings = DurableLogSettings()
        (settings.segmentByteCount, settings.sectorByteCount) = (16 << 10, padding)
        if try disk.list().isEmpty {
            let base = LogBase(index: 0, term: 1, chain: 0, configuration: [])
            try LogRecovery.initialize(&disk, identity: identity, base: base, settings: settings)
        }
        let recovered = try LogRecovery.open(&disk, identity: identity)
        var log = DurableLog(continuing: recovered, identity: identity, settings: settings)
        for index in recovered.lastIndex + 1...last {
            let entry = LogEntry(index: index, term: 1, bytes: [1])
            log.append(.init(entries: [entry]), token: index, commitIndex: index - 1)
            var outputs: [LogOutput] = []
            repeat {
                outputs = []
                log.drain(into: &outputs)
                for case .perform(var operation) in outputs {
                    if index == last, operation.lane == .log {
                        operation.steps.removeLast()
                        _ = operation.perform(on: &disk)
                        return
                    }
                    log.completed(operation.perform(on: &disk))
                }
            } while !outputs.isEmpty
        }
    }

    private func recover(_ disk: inout SimulatedDisk) throws -> RecoveredLog {
        disk.physicalSectorBytes = 4_096
        disk.tear = SimulatedDisk.Tear(fate: .garbled)
        disk.crash()
        return try LogRecovery.open(&disk, identity: identity)
    }

    @Test("no synced entry is lost, also if the cut takes a new segment's header")
    func padded() throws {
        for last in UInt64(1)...14 {
            var disk = SimulatedDisk(random: RandomStream(seed: 1))
            try append(through: last, padding: 4_096, on: &disk)
            #expect(try recover(&disk).lastIndex == last - 1)
        }
    }

    @Test("a log without padding is continued in its next sector")
    func upgraded() throws {
        for synced in UInt64(1)...32 {
            var disk = SimulatedDisk(random: RandomStream(seed: 1))
            try append(through: synced, padding: 512, on: &disk)
            for file in try disk.list() { try disk.sync(file) }
            for last in synced + 1...synced + 2 {
                var copy = disk
                try append(through: last, padding: 4_096, on: &copy)
                #expect(try recover(&copy).lastIndex == last - 1)
            }
        }
    }

    @Test("the simulator notices a log that is not padded", arguments: [512, 4_096])
    func loneMember(padding: Int) {
        var scenario = Scenario()
        (scenario.members, scenario.settings.log.segmentByteCount) = (1, 64 << 10)
        (scenario.settings.log.sectorByteCount, scenario.disk.physicalSectorBytes) = (
            padding, 4_096
        )
        scenario.disk.probePermille = 0
        let checks: [String] = (60..<68).compactMap { call in
            scenario.powerFailure = Scenario.PowerFailure(
                member: 0, call: call, tear: .init(fate: .garbled))
            let world = SimulationRun(seed: 1, scenario: scenario)
            world.runUntil(10_000_000)
            return world.violation?.check
        }
        #expect(Set(checks) == (padding == 4_096 ? [] : ["SyncedDataDurability"]))
    }
}
