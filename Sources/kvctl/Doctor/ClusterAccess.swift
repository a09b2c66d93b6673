import KVClient

/// Whether the cluster requires a login.
enum ClusterAccess: Equatable, Sendable {
    case authenticated
    /// - Parameter hasPassword: whether this client was given one, and so expects a login.
    case open(userCount: Int, hasPassword: Bool)

    static func read(_ client: KVClient) async throws(KVClientError) -> ClusterAccess {
        do throws(KVClientError) {
            if try await client.authStatus().enabled { return .authenticated }
            return .open(
                userCount: try await client.userList().users.count,
                hasPassword: client.configuration.user != nil)
        } catch {
            guard ClusterExaminer.isLoginFailure(error) else { throw error }
            return .authenticated
        }
    }
}
