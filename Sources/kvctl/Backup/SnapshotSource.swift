import ClientCommand
import KVClient

/// Chooses the member that a snapshot is downloaded from.
struct SnapshotSource {
    let client: KVClient
    /// `--allow-fenced`.
    let allowsFenced: Bool

    /// Runs `download` on each endpoint in turn until it succeeds. Members with a leader come
    /// first. Members of a fenced cluster, and restored members that reject clients, are skipped.
    ///
    /// - Parameters:
    ///   - canRetry: false once part of a failed download has reached the reader.
    ///   - download: receives the endpoint's index.
    func first<Value>(canRetry: () -> Bool = { true }, _ download: (Int) async throws -> Value)
        async throws -> Value
    {
        var failure: (any Error)?
        func fail(_ error: any Error) {
            if let failure {
                let text: String = (failure as? CommandFailure)?.text ?? "\(failure)"
                Output.printError("\(text); trying the next endpoint")
            }
            failure = error
        }
        func attempt(_ index: Int, warning: String?) async throws -> Value? {
            if let earlier = failure {
                fail(earlier)
                failure = nil
            }
            do {
                let value: Value = try await download(index)
                if let warning {
                    Output.printError("warning: \(client.endpoints[index]): \(warning)")
                }
                return value
            } catch let error as KVClientError where error.isRetryable && canRetry() {
                fail(error)
                return nil
            }
        }

        var leaderless: [(index: Int, clusterID: UInt64)] = []
        var fences: [UInt64: String] = [:]
        for index in client.endpoints.indices {
            let status: Etcd.StatusResponse
            do throws(KVClientError) {
                status = try await client.status(at: index)
            } catch {
                guard error.isRetryable else { throw error }
                fail(error)
                continue
            }
            if let notice = status.fenceNotice { fences[status.header.clusterID] = notice }
            let objection: String? = await objection(at: index, status, fences)
            if let objection, !allowsFenced {
                fail(rejection(index, objection))
            } else if objection == nil, status.leader == 0 {
                leaderless.append((index, status.header.clusterID))
            } else if let value = try await attempt(index, warning: objection) {
                return value
            }
        }
        for (index, clusterID) in leaderless {
            let stale: String = "it has no leader, so the snapshot may lack recent writes"
            if let notice = fences[clusterID], !allowsFenced {
                fail(rejection(index, notice))
            } else if let value = try await attempt(index, warning: fences[clusterID] ?? stale) {
                return value
            }
        }
        throw failure ?? CommandFailure.usage("no endpoint is configured; set --endpoints")
    }

    /// Explains why this member's data is not the data that clients are served; nil if it is.
    private func objection(at index: Int, _ status: Etcd.StatusResponse, _ fences: [UInt64: String])
        async -> String?
    {
        if let notice = fences[status.header.clusterID] { return notice }
        // Both sides of a conflict report it, and one may still serve.
        guard let notice = status.restoreNotices.first else { return nil }
        return (try? await client.checkHealth(at: index)) == nil ? notice : nil
    }

    private func rejection(_ index: Int, _ notice: String) -> CommandFailure {
        CommandFailure(
            """
            \(client.endpoints[index]) was not saved, because it is not part of a cluster that \
            serves clients (\(notice)); use that cluster's --endpoints, or save to a file with \
            --allow-fenced to recover stranded writes
            """)
    }
}
