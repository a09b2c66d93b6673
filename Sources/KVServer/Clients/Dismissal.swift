import NIOCore

/// Ends a connection gracefully once a member that is behind has refused one of its requests. Behind
/// a load balancer, only a new connection can reach another member.
///
/// Connections that ask for nothing stay. A client with all endpoints would otherwise reconnect for
/// the whole stall, and its handshakes could keep the member from catching up.
final class Dismissal {
    /// A client with no other member comes straight back, and must not spin.
    private static let minConnectionAge: TimeAmount = .seconds(1)

    /// Nil once the client has been told.
    private var waiting: [() -> Void]? = []

    var isAnnounced: Bool { waiting == nil }

    init(of account: ClientAccount, on loop: any EventLoop) {
        let due: NIODeadline = account.openedAt + Self.minConnectionAge
        if loop.now >= due {
            announce(to: account)
        } else {
            loop.assumeIsolated().scheduleTask(deadline: due) { self.announce(to: account) }
        }
    }

    /// Runs the action right after the announcement, which must still be pending.
    func afterAnnouncement(_ action: @escaping () -> Void) { waiting?.append(action) }

    private func announce(to account: ClientAccount) {
        let actions: [() -> Void] = waiting.take() ?? []
        (account.connection as? any ClientConnection)?.shutDownGracefully()
        for action in actions { action() }
    }
}
