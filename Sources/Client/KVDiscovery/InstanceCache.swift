import MartletFileAccess
import MartletTextDecoding
import Synchronization

/// A file that caches the last known instances, for startup while no endpoint is reachable. Each
/// line holds an instance's key as a JSON string, and its record.
public struct InstanceCache: Sendable {
    package let file: LocalCacheFile
    private let keys: InstanceKeys

    /// Creates a cache at a path, which does not have to exist yet.
    public init(path: String, keys: InstanceKeys = InstanceKeys()) {
        file = LocalCacheFile(path: path, isPrivate: false)
        self.keys = keys
    }

    /// Replaces the file atomically.
    public func write(_ instances: [ServiceInstance]) throws {
        try file.write(records(instances))
    }

    package func records(_ instances: [ServiceInstance]) -> [LocalCacheFile.Record] {
        instances.map { (keys.key(of: $0), InstanceRecord.bytes(of: $0)) }
    }

    /// The cached instances; nil if the file does not exist. Malformed lines are skipped.
    public func read() -> [ServiceInstance]? {
        file.read()?.compactMap { key, payload in
            keys.place(of: key).flatMap { try? InstanceReader.read($0, value: payload) }
        }
    }
}

/// One file can serve several services.
extension InstanceCache {
    /// Keeps two balancers of one process from undoing each other's writes.
    private static let writing: Mutex<Void> = Mutex(())

    /// Nil if the file does not exist, or knows only other services.
    func read(service: String) -> [ServiceInstance]? {
        guard let all = read() else { return nil }
        let own: [ServiceInstance] = all.filter { $0.service.exact == service.exact }
        return own.isEmpty && !all.isEmpty ? nil : own
    }

    /// Replaces the instances of one service.
    func write(_ instances: [ServiceInstance], service: String) throws {
        try Self.writing.withLock { _ in
            let others: [LocalCacheFile.Record] = (file.read() ?? []).filter {
                keys.place(of: $0.key)?.service.exact != service.exact
            }
            try file.write(others + records(instances))
        }
    }
}
