import EtcdMessages

extension Etcd {
    /// Says which command wrote a revision.
    package typealias ChangeIdentity = Martletpb_ChangeIdentity
}

/// What the change history records of the manual writes of a task.
package enum ChangeScope {
    /// Replaces the reason of the client's configuration.
    @TaskLocal package static var reason: String?
    /// Without one, each write is a change of its own.
    @TaskLocal package static var identity: Etcd.ChangeIdentity?

    package static func newIdentity() -> Etcd.ChangeIdentity {
        .with { $0.id = Int64.random(in: 1 ... .max) }
    }

    /// The metadata of a manual write.
    static var metadata: (name: String, value: String) {
        let identity: Etcd.ChangeIdentity = identity ?? newIdentity()
        var text: String = "id=\(identity.id)"
        if identity.after > 0 { text += ";after=\(identity.after)" }
        if identity.reverts > 0 { text += ";reverts=\(identity.reverts)" }
        if identity.finished { text += ";finished=1" }
        return ("martlet-change", text)
    }
}

extension KeyStore {
    /// Returns the identity for a change that is about to be written in batches.
    package func identityForBatches() async throws(KVClientError) -> Etcd.ChangeIdentity {
        var identity: Etcd.ChangeIdentity = ChangeScope.newIdentity()
        // An empty transaction needs no permission for any key.
        identity.after = try await readTogether([]).header.revision
        return identity
    }
}
