import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand

/// The confirmed commits that are still awaiting confirmation.
enum UnconfirmedChanges {
    /// Empty if the server does not support them or the client lacks permission.
    static func all(_ client: KVClient) async -> [Etcd.PendingWill] {
        (try? await client.lastWills())?.pending ?? []
    }

    /// Warns about pending confirmed commits in some ranges. A key that already has the wanted
    /// value, as after an interrupted run, may still be reverted.
    ///
    /// - Parameter own: the lease of the caller's own change, which was already reported.
    static func warn(
        in ranges: [KeyRange], except own: Int64?, _ options: GlobalOptions, _ client: KVClient
    ) async {
        for will in await all(client) where will.lease != own {
            guard
                will.keys.contains(where: { key in ranges.contains { $0.contains([UInt8](key)) } })
            else { continue }
            let command = options.connection.suggestion(
                "kvctl confirm \(LeaseText.hex(will.lease))")
            Output.note(
                "kvctl: a pending change under this prefix will be reverted unless you run: \(command)"
            )
        }
    }
}
