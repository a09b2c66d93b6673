import Logging
import NIOCore
import Synchronization

/// Admits the connections of all listeners up to their share of the open-file limit.
///
/// Without it, waiting clients take the last descriptor, a check cannot open its socket, and a
/// healthy service is taken out of service.
package final class ClientBudget: Sendable {
    private struct Admitted {
        let channel: any Channel
        let descriptors: Int
        let order: Int
    }

    private struct State {
        var shares: DescriptorShares
        var admitted: [ObjectIdentifier: Admitted] = [:]
        var used: Int = 0
        var nextOrder: Int = 0
    }

    private let state: Mutex<State>
    private let log: Logger

    /// A budget without connections.
    package init(_ shares: DescriptorShares, log: Logger) {
        state = Mutex(State(shares: shares))
        self.log = log
    }

    var shares: DescriptorShares { state.withLock { $0.shares } }

    /// Admits a new connection if enough descriptors are left. It is counted until it closes.
    func admit(_ channel: any Channel, descriptors: Int) -> Bool {
        let id = ObjectIdentifier(channel)
        let hasRoom: Bool = state.withLock { state in
            guard state.used + descriptors <= state.shares.forClients else { return false }
            state.admitted[id] = Admitted(
                channel: channel, descriptors: descriptors, order: state.nextOrder)
            state.used += descriptors
            state.nextOrder += 1
            return true
        }
        guard hasRoom else {
            log.warning("too many client connections", metadata: ["remedy": "\(shares.remedy)"])
            return false
        }
        // Capturing the channel keeps its identifier from being reused before this runs.
        channel.closeFuture.whenComplete { _ in
            self.state.withLock {
                $0.used -=
                    $0.admitted.removeValue(forKey: ObjectIdentifier(channel))?.descriptors ?? 0
            }
        }
        return true
    }

    func isAdmitted(_ channel: any Channel) -> Bool {
        state.withLock { $0.admitted[ObjectIdentifier(channel)] != nil }
    }

    /// Reserves descriptors for these checks, closing the newest connections if necessary.
    func reserve(forChecks needed: Int) {
        let evicted: [any Channel] = state.withLock { state in
            state.shares.forChecks = needed
            var excess: Int = state.used - state.shares.forClients
            guard excess > 0 else { return [] }
            var evicted: [any Channel] = []
            for client in state.admitted.values.sorted(by: { $0.order > $1.order }) where excess > 0
            {
                evicted.append(client.channel)
                excess -= client.descriptors
            }
            return evicted
        }
        guard !evicted.isEmpty else { return }
        log.warning(
            "closed client connections to free file descriptors for health checks",
            metadata: ["count": "\(evicted.count)", "remedy": "\(shares.remedy)"])
        for channel in evicted { channel.close(promise: nil) }
    }
}
