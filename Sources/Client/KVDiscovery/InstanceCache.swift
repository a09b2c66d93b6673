import MartletFileAccess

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
