import FoundationEssentials
import KVDiscovery
import MartletFileAccess
import MartletTextDecoding

/// The files from which an agent serves instances when it starts during an outage.
struct CatalogCache: Sendable {
    /// The average rate of writes stays below this, which is 7 GB a day.
    private static let maxBytesPerSecond: Int = 80_000
    /// Leaves room to count on.
    private static let plausibleRevisions: Range<Int64> = 1..<1 << 62

    let directory: String

    private var instancesPath: String { directory + "/instances" }
    private var nodesPath: String { directory + "/nodes" }
    private var nodesFile: LocalCacheFile { LocalCacheFile(path: nodesPath, isPrivate: false) }
    /// The revision and the cluster reveal a restore across a restart.
    private var revisionPath: String { directory + "/instances-revision" }
    private var clusterPath: String { directory + "/instances-cluster" }
    private var indexPath: String { directory + "/instances-index" }

    func load(into known: inout KnownInstances) {
        guard let instances = InstanceCache(path: instancesPath, keys: known.directory.keys).read()
        else { return }
        func text(_ path: String) -> String {
            String(decoding: (try? FileBytes.read(path, maxBytes: 32)) ?? [], as: UTF8.self)
        }
        func number(_ path: String) -> Int64? {
            Int64(text(path)).flatMap { Self.plausibleRevisions.contains($0) ? $0 : nil }
        }
        var nodes: [ExactText: NodeRecord] = [:]
        for (name, payload) in nodesFile.read() ?? [] {
            nodes[String(untrusted: name.utf8).exact] = NodeRecord(payload)
        }
        let attributes = try? FileManager.default.attributesOfItem(atPath: instancesPath)
        let written: Date = attributes?[.modificationDate] as? Date ?? Date()
        known.load(
            cached: instances, nodes: nodes, revision: number(revisionPath) ?? 0,
            index: number(indexPath),
            of: UInt64(text(clusterPath), radix: 16),
            age: .seconds(max(Date().timeIntervalSince(written), 0)))
    }

    /// Blocks its thread, and returns the time that must pass before the next write. It ignores
    /// failures, which affect only the next start during an outage.
    func write(_ known: KnownInstances) -> Duration {
        let services: ServiceDirectory = known.directory
        let cache = InstanceCache(path: instancesPath, keys: services.keys)
        let instances = cache.records(services.names.flatMap { services.instances(of: $0) })
        let nodes: [LocalCacheFile.Record] = known.catalog.records.map {
            ($0.key.text, $0.value.bytes)
        }
        if (try? cache.file.write(instances)) != nil {
            try? nodesFile.write(nodes)
            let cluster: String = known.clusterID.map { String($0, radix: 16) } ?? ""
            for (text, path) in [
                ("\(known.revision)", revisionPath), ("\(known.index)", indexPath),
                (cluster, clusterPath),
            ] {
                try? AtomicFile.write(Array(text.utf8), to: path, isSynced: false)
            }
        }
        let bytes: Int = (instances + nodes).reduce(0) { $0 + $1.key.utf8.count + $1.payload.count }
        return .seconds(bytes / Self.maxBytesPerSecond)
    }
}
