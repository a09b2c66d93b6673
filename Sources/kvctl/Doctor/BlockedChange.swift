import FoundationEssentials
import KVClient
import MartletChanges
import MartletTextDecoding

/// A rolling change that an instance reports as stopped or stalled.
struct BlockedChange: Sendable {
    /// The part of the instance's key between the application's name and the instance's ID.
    enum State: String { case stopped, stalled }

    static let maxCauseBytes: Int = 500

    let application: String
    let state: State
    let cause: String

    /// One report for each state of each application that the caller may read.
    static func readAll(_ client: KVClient) async throws(KVClientError) -> [BlockedChange] {
        let pairs: [Etcd.KeyValue] = try await client.readableState(under: ApplicationKeys.root)
            .pairs
        var seen: Set<ArraySlice<Data>> = []
        return pairs.compactMap { pair in
            let path: [Data] = pair.key.dropFirst(ApplicationKeys.root.count).split(
                separator: KeyPathMapping.slash, maxSplits: 2, omittingEmptySubsequences: false)
            guard path.count == 3, let state = State(rawValue: String(untrusted: path[1])),
                seen.insert(path.prefix(2)).inserted
            else { return nil }
            return BlockedChange(
                application: String(untrusted: path[0]), state: state,
                cause: String(untrusted: pair.value.prefix(maxCauseBytes)))
        }
    }
}
