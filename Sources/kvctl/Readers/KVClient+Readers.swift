import KVClient
import MartletChanges

extension KVClient {
    /// Adds those of the missing ranges that the user may read, or their readable parts.
    ///
    /// - Returns: the ranges of which the user may read nothing.
    @discardableResult
    func complete(_ records: inout ReaderRecords) async throws(KVClientError) -> [KeyRange] {
        var denied: [KeyRange] = []
        for range in ReaderRecords.allRanges where !records.has(range) {
            do throws(KVClientError) {
                records.replace(range, with: try await readableState(under: range.start))
            } catch {
                guard error.kind == .refused(.permissionDenied) else { throw error }
                denied.append(range)
            }
        }
        return denied
    }
}

extension Reader {
    /// All lost readers that the user may see.
    static func readLost(_ client: KVClient) async throws(KVClientError) -> [Reader] {
        var records = ReaderRecords()
        try await client.complete(&records)
        return Reader.lost(in: records)
    }
}
