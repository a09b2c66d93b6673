import KVClient
import KVRollouts
import KVDiscovery
import Logging
import MartletJSONCoding
import MartletSettings
import NIOCore
import NIOHTTP1
import Synchronization

/// Consul's HTTP API for services, keys and sessions: admits requests and routes them.
final class ConsulAPI: Sendable {
    /// The limit on concurrent requests, which are mostly blocking queries.
    private static let maxRequests: Int = 10_000
    /// Keys, names and filters from the URL stay in memory with their indexes.
    private static let maxURIBytes: Int = 16 << 10
    /// How long a change waits for the store, so that the caller's next read shows it.
    private static let visibilityWait: TimeAmount = .seconds(2)

    let catalog: ConsulCatalog
    let access: ConsulAccess
    private let registrar: Registrar
    private let agent: AgentRoutes
    private let external: ExternalCatalog
    private let stored: StoreRoutes
    private let requestCount: Atomic<Int> = Atomic(0)
    /// The number of the registrar's writes that the catalog is known to include.
    private let visibleWrites: Atomic<Int> = Atomic(0)

    init(
        _ client: KVClient, _ settings: AgentSettings, _ access: ConsulAccess,
        services: LocalServices, monitor: HealthMonitor, registrar: Registrar,
        publisher: StatusPublisher, log: Logger
    ) {
        let machine = settings.machine
        let node = CatalogNode(
            name: machine.node, datacenter: machine.datacenter,
            record: NodeRecord(address: machine.address, metadata: settings.labels))
        catalog = ConsulCatalog(
            client, CatalogView(known: KnownInstances(keys: settings.instances), ownNode: node))
        agent = AgentRoutes(
            machine: machine, services: services, monitor: monitor, registrar: registrar,
            catalog: catalog,
            members: StoreMembers(client: client))
        external = ExternalCatalog(client: client, keys: settings.instances, catalog: catalog)
        stored = StoreRoutes(
            client, settings, access, monitor: monitor, registrar: registrar, publisher: publisher,
            log: log)
        self.access = access
        self.registrar = registrar
    }

    /// Runs until the task is cancelled.
    func run() async {
        await withTaskGroup { group in
            group.addTask { await self.stored.run() }
            group.addTask { await self.agent.services.run() }
        }
    }

    func respond(to head: HTTPRequestHead, body: ByteBuffer?) async -> HTTPReply {
        let count = requestCount.add(1, ordering: .relaxed).newValue
        defer { requestCount.subtract(1, ordering: .relaxed) }
        do throws(ConsulError) {
            guard head.uri.utf8.count <= Self.maxURIBytes else {
                throw ConsulError(
                    .uriTooLong, "the URL exceeds the limit of \(Self.maxURIBytes) bytes")
            }
            let request = ConsulRequest(head, body: body)
            try access.check(request)
            try ConsulScope.check(request)
            // Registrations must get through however many queries wait.
            guard count <= Self.maxRequests || request["index"] == nil else {
                throw ConsulError(
                    .tooManyRequests, "\(Self.maxRequests) queries are waiting; use another agent")
            }
            if let redirect = Self.redirect(head) { return redirect }
            return try await route(request)
        } catch {
            var response = HTTPReply(text: error.message, error.status)
            response.headers.add(name: "X-Content-Type-Options", value: "nosniff")
            return response
        }
    }

    /// Consul merges repeated slashes. 308 keeps a client from turning a write into a read.
    private static func redirect(_ head: HTTPRequestHead) -> HTTPReply? {
        let bytes: Substring.UTF8View = head.uri.utf8.prefix { $0 != UInt8(ascii: "?") }
        let slash: UInt8 = UInt8(ascii: "/")
        guard zip(bytes, bytes.dropFirst()).contains(where: { $0 == slash && $1 == slash }) else {
            return nil
        }
        let path: Substring = Substring(bytes)
        var response = HTTPReply(
            text: "", head.method == .GET ? .movedPermanently : .permanentRedirect)
        let location = path.replacing(/\/{2,}/, with: "/") + head.uri[path.endIndex...]
        response.headers.add(name: "Location", value: String(location))
        return response
    }

    private func route(_ request: ConsulRequest) async throws(ConsulError) -> HTTPReply {
        let datacenter = agent.machine.datacenter
        if let name = request["dc"], name.lowercased() != datacenter {
            throw ConsulError(
                .internalServerError, "No path to datacenter \(name); this is \(datacenter)")
        }
        if let response = try await stored.respond(to: request) { return response }
        let path = String(decoding: request.path, as: UTF8.self)
        if let query = try CatalogQuery(path, request) {
            return try await catalog.respond(
                to: query, BlockingOptions(request), isConsistent: request.has("consistent"))
        }
        if let path = path.suffix(after: "agent/") {
            if let edit = try agent.edit(path, request) {
                try await agent.services.change(edit)
                await awaitVisibility()
                return HTTPReply(text: "")
            }
            if let response = try await agent.read(path, request) { return response }
        }
        switch path {
        case "catalog/datacenters":
            try request.require(.GET)
            return HTTPReply(.strings([datacenter]))
        case "catalog/register", "catalog/deregister":
            return try await external.respond(
                to: request, isRegistration: path == "catalog/register")
        case "status/leader":
            try request.require(.GET)
            return HTTPReply(.string(try await agent.members.leader()))
        case "status/peers":
            try request.require(.GET)
            return HTTPReply(.strings(try await agent.members.voters()))
        default: throw .unsupported("\(ConsulRequest.root)\(path)")
        }
    }

    /// Waits briefly until this node's changes are in the catalog. They are saved in any case.
    func awaitVisibility() async {
        let deadline = NIODeadline.now() + Self.visibilityWait
        guard let writes = await registrar.awaitRegistration(until: deadline),
            writes != visibleWrites.load(ordering: .relaxed),
            (try? await catalog.catchUp(until: deadline)) != nil
        else { return }
        visibleWrites.store(writes, ordering: .relaxed)
    }
}
