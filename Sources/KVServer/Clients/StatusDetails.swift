import EtcdWire
import KVCore
import MartletReplica

/// Collects the fields that Martlet adds to the response of `Status`.
struct StatusDetails {
    let replica: ReplicaLoop
    let host: HostMonitor
    let sessions: ClientSessions
    let emptyPasswords: EmptyPasswordScan
    let auth: AuthRequests
    let tokenKey: String
    let certificatesNameUsers: Bool

    /// Only root may see which users have an empty password, and the fingerprint of a key, against
    /// which a weak secret could be guessed.
    func report(for principal: Principal?, withClients: Bool) -> MemberDetails {
        var details: MemberDetails = host.report
        let budget: MemoryBudget = sessions.budget
        if withClients { details.clients = sessions.usage(watcherCount: replica.watcherCount) }
        details.clientMemoryLimitBytes = UInt64(budget.limitBytes)
        details.clientMemoryBytes = UInt64(budget.usedBytes)
        details.memoryBudgetBytes = MemoryLimit.current.dataBytes(beside: budget.limitBytes)
        let status: MemberStatus = replica.status
        details.clusterVersion = UInt64(status.clusterVersion)
        details.clusterVersionLimit = replica.clusterVersionLimit.map(UInt64.init)
        details.uptimeMicroseconds = replica.now
        details.certificatesNameUsers = certificatesNameUsers
        host.addClusterDetails(&details)
        if replica.authorizationError(of: principal, needsRoot: true) == nil {
            details.emptyPasswordUsers = emptyPasswords.users
            details.tokenKey = tokenKey
            details.failingLogins = auth.failingUsers.map(\.name)
        }
        return details
    }
}
