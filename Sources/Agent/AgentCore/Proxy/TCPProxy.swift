import KVDiscovery
import Logging
import MartletSocketTransport
import MartletTextDecoding
import NIOCore
import NIOPosix
import Synchronization

/// Listens on a local port and forwards connections to a service's healthy instances.
package final class TCPProxy: Sendable {
    private struct State {
        var pool: ServicePool
        var budget: ConnectionBudget
        /// Open connections to each instance.
        var channels: [ExactText: [ObjectIdentifier: any Channel]] = [:]
        var instances: [ServiceInstance] = []
    }

    package let definition: ProxyDefinition
    private let state: Mutex<State>
    private let log: Logger

    /// Creates a proxy. Call `open` to start listening.
    package init(_ definition: ProxyDefinition, preferring preference: ZonePreference?, log: Logger)
    {
        self.definition = definition
        self.log = log
        var pool = ServicePool(definition.strategy)
        pool.zonePreference = preference
        state = Mutex(State(pool: pool, budget: ConnectionBudget(definition, at: .now)))
    }

    /// Binds the port.
    package func open(
        on eventLoops: any EventLoopGroup, _ clients: ClientBudget
    ) async throws -> any Channel {
        // Each client also needs a connection to an instance.
        // One loop serves a port, because handing a connection to another thread costs a wake-up.
        // SwiftNIO sets `TCP_NODELAY` on the listener, whose connections inherit it.
        try await ServerBootstrap.listener(on: eventLoops.next(), clients, descriptorsEach: 2)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        RelayHandler { client, relay in
                            clients.isAdmitted(client)
                                ? self.begin(client, relay) : client.close(promise: nil)
                        })
                }
            }
            .bind(to: ListenAddress.first(host: definition.host, port: definition.port)).get()
    }

    /// The numbers of open connections and of usable instances.
    package var load: (connections: Int, instances: Int) {
        state.withLock { ($0.budget.connections, $0.pool.instances.count) }
    }

    // MARK: - Instances

    /// Replaces the instances. Connections to removed instances are closed after the drain time.
    package func update(_ instances: [ServiceInstance]) {
        let tag = definition.tag?.lowercased()
        var wanted = instances.filter { instance in
            tag == nil || instance.tags.contains { $0.lowercased() == tag }
        }
        // The pool identifies instances by ID, which is unique only within one spelling of the
        // name.
        for index in wanted.indices where wanted[index].service != definition.service {
            wanted[index].id = "\(wanted[index].service)/\(wanted[index].id)"
        }
        let left = state.withLock { state -> [ExactText] in
            guard wanted != state.instances else { return [] }
            state.instances = wanted
            state.pool.update(wanted)
            let staying = Set(state.pool.instances.map(\.id.exact))
            return state.channels.keys.filter { !staying.contains($0) }
        }
        guard !left.isEmpty else { return }
        Task {
            try? await Task.sleep(for: definition.drainTime)
            for channel in abandonedChannels(of: left) { channel.close(promise: nil) }
        }
    }

    private func abandonedChannels(of ids: [ExactText]) -> [any Channel] {
        state.withLock { state in
            let staying = Set(state.pool.instances.map(\.id.exact))
            return ids.filter { !staying.contains($0) }.flatMap {
                (state.channels[$0] ?? [:]).values
            }
        }
    }

    // MARK: - Connections

    private func begin(_ client: any Channel, _ relay: RelayHandler) {
        guard state.withLock({ $0.budget.begin(at: .now) }) else {
            log.warning(
                "rejected a connection: the proxy is at max_connections or max_new_per_second",
                metadata: ["service": "\(definition.service)"])
            return client.close(promise: nil)
        }
        client.closeFuture.whenComplete { _ in self.state.withLock { $0.budget.end() } }
        let key = client.remoteAddress?.ipAddress ?? ""
        connect(client, relay, key, tried: [])
    }

    /// Tries the instances in turn until one accepts the connection.
    private func connect(
        _ client: any Channel, _ relay: RelayHandler, _ key: String, tried: Set<ExactText>
    ) {
        guard let instance = state.withLock({ $0.pool.take(key: key, excluding: tried) })
        else {
            log.warning(
                "closed a client connection, because no instance is reachable",
                metadata: ["service": "\(definition.service)", "tried": "\(tried.count)"])
            return client.close(promise: nil)
        }
        let id = instance.id
        let bootstrap: ClientBootstrap = ClientBootstrap(group: client.eventLoop)
            .connectTimeout(TimeAmount(definition.connectTimeout))
            .channelOption(.allowRemoteHalfClosure, value: true)
        // The resolver would take even an IP address to another thread.
        let connecting: EventLoopFuture<any Channel> =
            (try? SocketAddress(ipAddress: instance.host, port: instance.port)).map {
                bootstrap.connect(to: $0)
            }
            ?? bootstrap.connect(host: instance.host, port: instance.port)
        connecting.assumeIsolated().whenComplete { result in
            switch result {
            case .success(let server): self.join(relay, server, id)
            case .failure:
                self.state.withLock { state in
                    state.pool.fail(id)
                    state.pool.release(id)
                }
                guard client.isActive else { return }
                self.connect(client, relay, key, tried: tried.union([id.exact]))
            }
        }
    }

    private func join(_ relay: RelayHandler, _ server: any Channel, _ id: String) {
        let identity = ObjectIdentifier(server)
        state.withLock { state in
            state.pool.succeed(id)
            state.channels[id.exact, default: [:]][identity] = server
        }
        server.closeFuture.whenComplete { _ in
            self.state.withLock { state in
                state.pool.release(id)
                state.channels[id.exact]?[identity] = nil
                if state.channels[id.exact]?.isEmpty == true { state.channels[id.exact] = nil }
            }
        }
        relay.join(server)
    }
}
