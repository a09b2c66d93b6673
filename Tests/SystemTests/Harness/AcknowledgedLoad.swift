import Foundation
import MartletProcessSupport

/// Puts numbered keys through several members, and records the acknowledged ones.
final class AcknowledgedLoad: Sendable {
    private actor Ledger {
        var acknowledged: [String: String] = [:]
        var isOver = false

        func acknowledge(_ key: String, _ value: String) {
            acknowledged[key] = value
        }

        func end() { isOver = true }
    }

    private let ledger = Ledger()
    private let writers = Writers()

    private actor Writers {
        var tasks: [Task<Void, Never>] = []
        func add(_ task: Task<Void, Never>) { tasks.append(task) }
    }

    /// Starts two writers for each port.
    func start(on ports: [Int]) async {
        for (number, port) in (ports + ports).enumerated() {
            await writers.add(Task { await self.write("load/\(port)-\(number)", to: port) })
        }
    }

    private func write(_ name: String, to port: Int) async {
        var number = 0
        while await !ledger.isOver {
            guard let client = try? await RawClient.connect(port: port) else {
                // The member is down; retry after a pause.
                try? await Task.sleep(for: .milliseconds(20))
                continue
            }
            while await !ledger.isOver {
                number += 1
                let (key, value) = ("\(name)/\(number)", "value \(number)")
                do {
                    _ = try await client.put(key, value)
                    await ledger.acknowledge(key, value)
                } catch {
                    if error.reach != .answered { break }
                }
            }
            await client.connection.close()
        }
    }

    /// Waits until `count` puts have been acknowledged.
    func wait(for count: Int) async throws {
        try await eventually("\(count) puts are acknowledged") {
            await self.ledger.acknowledged.count >= count
        }
    }

    /// Puts acknowledged so far.
    var count: Int { get async { await ledger.acknowledged.count } }

    /// Stops the load, and returns the acknowledged pairs.
    func stop() async -> [String: String] {
        await ledger.end()
        for task in await writers.tasks { await task.value }
        return await ledger.acknowledged
    }
}
