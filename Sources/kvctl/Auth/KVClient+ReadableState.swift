import KVClient
import MartletSecureTransport

extension KVClient {
    /// Reads the keys under a prefix, or those that the user's permissions within it cover.
    func readableState(under prefix: [UInt8]) async throws(KVClientError)
        -> (pairs: [Etcd.KeyValue], revision: Int64)
    {
        do throws(KVClientError) {
            return try await state(of: .prefix(prefix))
        } catch {
            guard error.kind == .refused(.permissionDenied),
                let ranges = try? await readableRanges(under: prefix), !ranges.isEmpty
            else { throw error }
            var pairs: [Etcd.KeyValue] = []
            var revision: Int64 = 0
            for range in ranges {
                let part = try await state(of: range)
                pairs += part.pairs.filter { $0.key.starts(with: prefix) }
                revision = part.revision
            }
            return (pairs, revision)
        }
    }

    /// Users may read their own roles.
    func readableRanges(under prefix: [UInt8]) async throws -> [KeyRange] {
        guard let name = try userName() else { return [] }
        var ranges: [KeyRange] = []
        for role in try await userGet(name).roles {
            for permission in try await roleGet(role).perm
            where permission.permType != .write && permission.key.starts(with: prefix) {
                ranges.append(.range([UInt8](permission.key), [UInt8](permission.rangeEnd)))
            }
        }
        return ranges
    }

    /// The name that the client authenticates with, if any.
    func userName() throws -> String? { try configuration.user?.name ?? certificateName() }

    private func certificateName() throws -> String? {
        guard configuration.tls.certificateFile != nil else { return nil }
        return try TLSSource(configuration.tls.options(), isServer: false).current.certificate?
            .subject
            .commonName
    }
}
