import EtcdWire
import FoundationEssentials
import KVClient
import MartletRollingCore
import MartletTextDecoding

/// The stored form of an `Application`.
package struct ApplicationKeys: Equatable, Sendable {
    /// An instance's trace, with what the web UI needs of its command line.
    package struct Options: Codable, Sendable {
        package let name: String
        package let host: String?
        /// A later one overrides an earlier one.
        let prefixes: [Data]
        /// The keys of `--put`, which do not exist while the instance is unavailable.
        let put: [Data]
        package var revision: Int64?

        package init(name: String, host: String, prefixes: [Data], put: [Data]) {
            self.host = host
            self.name = name
            self.prefixes = prefixes
            self.put = put
        }
    }

    package static let root: [UInt8] = ReservedKeys.start + "apps/".utf8

    package let name: String

    package init?(name: String) {
        guard !name.isEmpty, !name.contains("/") else { return nil }
        self.name = name
    }

    init?(owning key: Data) {
        guard key.starts(with: Self.root) else { return nil }
        self.init(
            name: String(
                untrusted: key.dropFirst(Self.root.count).prefix { $0 != UInt8(ascii: "/") }))
    }

    package var all: KeyRange { .prefix(key("")) }
    package var failure: [UInt8] { key("failure") }
    package var retry: [UInt8] { key("retry") }
    package var skip: [UInt8] { key("skip") }
    package func turn(_ id: String) -> [UInt8] { key("turns/\(id)") }
    package func instance(_ id: String) -> [UInt8] { key("instances/\(id)") }
    package func options(_ id: String) -> [UInt8] { key("options/\(id)") }
    package func proven(_ prefix: Application.Prefix) -> [UInt8] { key("proven/") + prefix }
    package func key(_ rest: String) -> [UInt8] { Self.root + "\(name)/\(rest)".utf8 }

    package func read(_ client: KVClient) async throws(KVClientError) -> Application {
        let (pairs, revision) = try await client.state(of: all)
        return pairs.reduce(into: Application(revision: revision)) {
            decode($1, exists: true, into: &$0)
        }
    }

    package func decode(_ pair: Etcd.KeyValue, exists: Bool, into state: inout Application) {
        let path = String(untrusted: pair.key.dropFirst(all.start.count))
        let id = String(path.drop { $0 != "/" }.dropFirst())
        let written: Int64 = exists ? pair.modRevision : 0
        let prefix: Application.Prefix = Data(pair.key.dropFirst(proven(Data()).count))
        switch Array(pair.key) {
        case instance(id):
            // A status that this release cannot read counts against the limit.
            let status: Application.Instance =
                (try? JSONDecoder().decode(Application.Instance.self, from: pair.value))
                ?? Application.Instance(
                    name: id, state: .unready)
            state.instances[id] = exists ? (status, written) : nil
        case options(id):
            let options: Options? = try? JSONDecoder().decode(Options.self, from: pair.value)
            state.traces[id] = options.map {
                Application.Trace(
                    name: $0.name, host: $0.host, prefixes: $0.prefixes, revision: $0.revision,
                    written: written,
                    lease: pair.lease)
            }
        case turn(id): state.turns[id] = exists ? written : nil
        case proven(prefix):
            // The next instance that is up to date replaces an unreadable record.
            let record: Application.Proven? = try? JSONDecoder().decode(
                Application.Proven.self, from: pair.value)
            state.proven[prefix] =
                exists ? (record ?? Application.Proven(revision: 0), written) : nil
        case failure:
            state.failure = try? JSONDecoder().decode(Application.Failure.self, from: pair.value)
            state.failureWritten = written
            // A revision from before the cluster was rebuilt would also stop every fix.
            let failedRevision: Int64 = state.failure?.revision ?? 0
            if failedRevision > written { state.failure?.revision = written }
        case retry: state.retry = written
        case skip: state.skip = written
        default: break
        }
    }
}
