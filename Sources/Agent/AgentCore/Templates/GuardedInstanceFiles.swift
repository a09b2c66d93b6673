import Glibc
import KVClient
import KVDiscovery
import Logging
import MartletFileAccess
import NIOPosix
import Synchronization

/// Keeps each template's `EmptyServiceGuard` across a restart of the agent.
///
/// A file is an `InstanceCache`. The results of calls have the call before their keys.
final class GuardedInstanceFiles: Sendable {
    /// The average rate of writes stays below this.
    private static let maxBytesPerSecond: Int = 20_000

    private let directory: String
    private let isReadOnly: Bool
    private let log: Logger
    /// By the template's destination.
    private let unsaved: Mutex<[String: EmptyServiceGuard]> = Mutex([:])
    private let wakeups = Wakeups()

    init(directory: String, isReadOnly: Bool = false, log: Logger) {
        self.directory = directory
        self.isReadOnly = isReadOnly
        self.log = log
    }

    func load(_ destination: String) -> EmptyServiceGuard {
        unsaved.withLock { $0[destination] } ?? Self.read(destination, in: directory)
    }

    static func read(_ destination: String, in directory: String) -> EmptyServiceGuard {
        var serving: [ServiceInstance] = []
        var results: [ServiceCall: [ServiceInstance]] = [:]
        for (key, payload) in InstanceCache(path: path(destination, in: directory)).file.read()
            ?? []
        {
            let start: String.Index = key.utf8.firstIndex(of: UInt8(ascii: "/")) ?? key.endIndex
            guard let place = InstanceKeys().place(of: String(key[start...])),
                let instance = try? InstanceReader.read(place, value: payload)
            else { continue }
            if start == key.startIndex {
                serving.append(instance)
            } else {
                results[ServiceCall(text: String(key[..<start])), default: []].append(instance)
            }
        }
        return EmptyServiceGuard(serving: serving, results: results)
    }

    /// A guard without instances has no file.
    func save(_ state: EmptyServiceGuard, of destination: String) {
        guard !isReadOnly else { return }
        unsaved.withLock { $0[destination] = state }
        wakeups.wake()
    }

    /// Writes the files until the task is cancelled. Call `flush` after the last `save`.
    func run() async {
        for await _ in wakeups { try? await Task.sleep(for: await flush()) }
    }

    /// Returns the time that must pass before the next write.
    @discardableResult
    func flush() async -> Duration {
        let states: [String: EmptyServiceGuard] = unsaved.withLock { exchange(&$0, with: [:]) }
        let bytes: Int = await withCheckedContinuation { continuation in
            NIOThreadPool.singleton.submit { _ in
                continuation.resume(
                    returning: states.reduce(0) { $0 + self.write($1.value, of: $1.key) })
            }
        }
        return .seconds(bytes) / Self.maxBytesPerSecond
    }

    private static func path(_ destination: String, in directory: String) -> String {
        directory + "/guarded-" + String(StableHash.of(destination), radix: 16)
    }

    /// Returns the number of bytes.
    private func write(_ state: EmptyServiceGuard, of destination: String) -> Int {
        let path: String = Self.path(destination, in: directory)
        let cache = InstanceCache(path: path)
        var records: [LocalCacheFile.Record] = cache.records(Array(state.serving.values.joined()))
        for (call, instances) in state.results {
            records += cache.records(instances).map { (call.text + $0.key, $0.payload) }
        }
        do {
            if records.isEmpty { unlink(path) } else { try cache.file.write(records) }
        } catch {
            log.warning(
                "cannot save a template's instances, so a restart may render it without any; check --state",
                metadata: ["file": "\(path)", "cause": "\(error.reason)"])
        }
        return records.reduce(0) { $0 + $1.key.utf8.count + $1.payload.count }
    }
}
