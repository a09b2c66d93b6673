import ArgumentParser
import FoundationEssentials
import Glibc
import NIOCore

/// Many clients that keep their leases while members restart.
struct FleetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fleet",
        abstract: "Clients with a connection, a login, a watch and leases each; runs until killed.",
        discussion: """
            Prints a line of figures whenever all clients are renewing their leases: at first, and
            after some have had to reconnect.
            """)

    @OptionGroup var serverOptions: ServerOptions
    @Option(help: "The port of another member on the host of --endpoint (repeatable).")
    var port: [Int] = []
    @Option(help: "The number of clients.")
    var clients: Int = 10_000
    @Option(help: "The leases of each client, with one key each.")
    var leases: Int = 10
    @Option(help: "The user that all clients log in as.")
    var user: String
    @Option(help: "That user's password.")
    var password: String

    func validate() throws {
        guard clients > 0, leases > 0, !port.isEmpty else {
            throw ValidationError("--clients and --leases must be above 0, and --port is required")
        }
    }

    func run() async throws {
        let first: Server = try serverOptions.server
        let plan = FleetLoad.Plan(
            servers: [first] + port.map { Server(host: first.host, port: $0, tls: first.tls) },
            clients: clients, leases: leases, login: Requests.login(user, password: password))
        try await FleetLoad.run { FleetLoad(plan, on: $0) }
    }
}

/// Drives the clients, and measures each wave of reconnections.
final class FleetLoad: Load {
    struct Plan: Sendable {
        var servers: [Server]
        var clients: Int
        var leases: Int
        var login: [UInt8]
    }

    /// From the first lost connection until all clients have renewed on their new one.
    private struct Wave: Encodable {
        var reconnections: Int = 0
        var seconds: Double = 0
        /// Among the clients that kept their connection.
        var slowestRenewalSeconds: Double = 0
    }

    /// Each client gets a tick twice a second, as in etcd's Go client.
    private static let slotCount: Int = 100
    private static let slotTime: TimeAmount = .milliseconds(5)
    /// The initial registration is paced, because it is not what this measures.
    private static let maxRegistering: Int = 200

    private let plan: Plan
    private let loop: any EventLoop
    private var clients: [FleetClient] = []
    /// The clients that have not renewed on their current connection.
    private var pending: Set<Int> = []
    private var slot: Int = 0
    private var nextSlot: NIODeadline = .now()
    private var wave = Wave()
    private var waveStart: NIODeadline = .now()
    private var done: ((Result<Void, LoadError>) -> Void)?

    init(_ plan: Plan, on loop: any EventLoop) {
        self.plan = plan
        self.loop = loop
    }

    func start(done: @escaping (Result<Void, LoadError>) -> Void) {
        self.done = done
        let bound = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.slotTime) { _ in
            bound.value.tick()
        }
    }

    private func tick() {
        while clients.count < plan.clients, pending.count < Self.maxRegistering {
            let client = FleetClient(number: clients.count, plan)
            pending.insert(clients.count)
            clients.append(client)
            client.tick(on: loop, receiver: self)
        }
        let now: NIODeadline = .now()
        nextSlot = max(nextSlot, now - Self.slotTime * Self.slotCount)
        while nextSlot < now {
            nextSlot = nextSlot + Self.slotTime
            slot = (slot + 1) % Self.slotCount
            for number in stride(from: slot, to: clients.count, by: Self.slotCount) {
                clients[number].tick(on: loop, receiver: self)
            }
        }
    }

    func open(_ connection: LoadConnection) { clients[connection.number].logIn(on: connection) }

    func receive(
        _ message: [UInt8], tag: UInt64, at time: NIODeadline, on connection: LoadConnection
    ) {
        guard let latency = clients[connection.number].receive(message, tag: tag, on: connection)
        else { return }
        if pending.remove(connection.number) == nil {
            wave.slowestRenewalSeconds = max(wave.slowestRenewalSeconds, Self.seconds(latency))
        } else if pending.isEmpty, clients.count == plan.clients {
            wave.seconds = Self.seconds(time - waveStart)
            print(String(decoding: (try? JSONEncoder().encode(wave)) ?? Data(), as: UTF8.self))
            fflush(nil)
        }
    }

    func finish(tag: UInt64, failure: String?, on connection: LoadConnection) {
        if let failure { lose(connection, reason: failure) }
    }

    func lose(_ connection: LoadConnection, reason: String) {
        connection.close()
        let client: FleetClient = clients[connection.number]
        guard client.isRegistered else {
            done.take()?(.failure(LoadError(description: "cannot register: \(reason)")))
            return
        }
        client.moveToAnotherServer()
        if pending.isEmpty {
            wave = Wave()
            waveStart = .now()
        }
        if pending.insert(connection.number).inserted { wave.reconnections += 1 }
    }

    private static func seconds(_ time: TimeAmount) -> Double { Double(time.nanoseconds) / 1e9 }
}
