import MartletHTTP2
import NIOCore

/// Ends a connection gracefully once a member that is behind has refused one of its requests. Behind
/// a load balancer, only a new connection can reach another member.
///
/// Connections that ask for nothing stay. A client with all endpoints would otherwise reconnect for
/// the whole stall, and its handshakes could keep the member from catching up.
final class Dismissal {
    /// A client with no other member comes straight back, and must not spin.
    fileprivate static let minConnectionAge: TimeAmount = .seconds(1)

    private let recent: DismissedAddresses
    /// Nil once the client has been told.
    private var waiting: [() -> Void]? = []

    var isAnnounced: Bool { waiting == nil }

    init(of account: ClientAccount, on loop: any EventLoop, recent: DismissedAddresses) {
        self.recent = recent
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
        if let connection = account.connection as? GRPCServerConnection {
            recent.add(connection)
            connection.shutDownGracefully()
        }
        for action in actions { action() }
    }
}

/// Lets an HTTP/2 client that comes straight back wait for the server's preface.
///
/// etcd's Go client sends its calls to its ready connections in turn. With two endpoints, each login
/// would succeed at the healthy member, and the stream that follows it would return to this one.
final class DismissedAddresses {
    /// The recent dismissals of each address.
    private var counts: [String: Int] = [:]

    fileprivate func add(_ connection: GRPCServerConnection) {
        guard let address = connection.remoteAddress?.ipAddress else { return }
        counts[address, default: 0] += 1
        connection.channel?.eventLoop.after(Dismissal.minConnectionAge) { [self] in
            counts[address] = counts[address].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
    }

    func opened(_ connection: GRPCServerConnection) {
        guard !counts.isEmpty, let address = connection.remoteAddress?.ipAddress,
            counts[address] != nil
        else { return }
        connection.delayPreface(by: Dismissal.minConnectionAge)
    }
}
