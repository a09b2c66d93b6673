import KVClient

/// The store's members as Consul's servers, which are identified by their peer addresses.
struct StoreMembers: Sendable {
    let client: KVClient

    func voters() async throws(ConsulError) -> [String] {
        try await members().filter { !$0.isLearner }.map(Self.address)
    }

    /// Empty if there is no leader.
    func leader() async throws(ConsulError) -> String {
        let members: [Etcd.Member] = try await members()
        for endpoint in client.endpoints.indices {
            let leader = try? await client.status(at: endpoint).leader
            if let member = members.first(where: { $0.id == leader }) {
                return Self.address(member)
            }
        }
        return ""
    }

    private func members() async throws(ConsulError) -> [Etcd.Member] {
        do {
            return try await client.memberList(linearizable: false).members
        } catch {
            throw ConsulError(store: error)
        }
    }

    private static func address(_ member: Etcd.Member) -> String {
        member.peerUrls.first?.split(separator: "://").last.map(String.init) ?? ""
    }
}
