import EtcdMessages
import MartletHTTP2
import NIOCore
import SwiftProtobuf

/// One client of `FleetLoad`. It renews its leases a third of their TTL after the last response.
final class FleetClient {
    /// The tag of a request.
    private enum Step: UInt64 {
        case login, grant, put, watch, renewal
    }

    private enum State {
        case disconnected, connecting
        case renewing(LoadConnection, StreamID)
    }

    private static let ttlSeconds: Int64 = 10
    private static let renewalPause: TimeAmount = .milliseconds(ttlSeconds * 1_000 / 3)
    private static let requests = Requests(keyCount: 1, valueBytes: 16)

    private let number: Int
    private let plan: FleetLoad.Plan
    /// Each is also the number of its key. All clients watch key 0.
    private let leases: ClosedRange<Int>
    private var server: Int
    private var state: State = .disconnected
    private var awaitedResponses: Int = 0
    private var sentAt: NIODeadline = .distantPast
    private var due: NIODeadline = .distantPast
    private(set) var isRegistered: Bool = false

    init(number: Int, _ plan: FleetLoad.Plan) {
        self.number = number
        self.plan = plan
        leases = (number * plan.leases + 1)...((number + 1) * plan.leases)
        server = number % plan.servers.count
    }

    func tick(on loop: any EventLoop, receiver: any LoadReceiver) {
        switch state {
        case .disconnected:
            state = .connecting
            LoadConnection.connect(
                number: number, to: plan.servers[server], on: loop, receiver: receiver)
        case .renewing(let connection, let stream) where awaitedResponses == 0 && due < .now():
            connection.inOneWrite { renew(leases, on: connection, stream) }
        case .connecting, .renewing: break
        }
    }

    func moveToAnotherServer() {
        state = .disconnected
        server = (server + Int.random(in: 1..<plan.servers.count)) % plan.servers.count
    }

    func logIn(on connection: LoadConnection) {
        awaitedResponses = 1
        connection.call(Requests.loginPath, plan.login, tag: Step.login.rawValue)
    }

    /// Returns the latency of a round of renewals, if this response completes one.
    func receive(_ message: [UInt8], tag: UInt64, on connection: LoadConnection) -> TimeAmount? {
        guard let step = Step(rawValue: tag), step != .watch else { return nil }
        awaitedResponses -= 1
        guard awaitedResponses == 0 else { return nil }
        switch step {
        case .login:
            let response = try? Etcdserverpb_AuthenticateResponse(serializedBytes: message)
            connection.metadata = [("token", response?.token ?? "")]
            if isRegistered { openStreams(on: connection) } else { grant(on: connection) }
        case .grant: put(on: connection)
        case .put:
            isRegistered = true
            openStreams(on: connection)
        case .renewal:
            due = .now() + Self.renewalPause
            return .now() - sentAt
        case .watch: break
        }
        return nil
    }

    private func grant(on connection: LoadConnection) {
        awaitedResponses = leases.count
        for lease in leases {
            let request: [UInt8] = Requests.grant(id: Int64(lease), ttlSeconds: Self.ttlSeconds)
            connection.call(Requests.grantPath, request, tag: Step.grant.rawValue)
        }
    }

    private func put(on connection: LoadConnection) {
        awaitedResponses = leases.count
        for lease in leases {
            let request: [UInt8] = Self.requests.put(lease, lease: Int64(lease))
            connection.call(Work.put.path, request, tag: Step.put.rawValue)
        }
    }

    private func openStreams(on connection: LoadConnection) {
        _ = connection.openStream(WatchLoad.path, Requests.watch(key: 0), tag: Step.watch.rawValue)
        let first: [UInt8] = Requests.renewal(of: Int64(leases.lowerBound))
        guard
            let stream = connection.openStream(
                Work.keepAlive.path, first, tag: Step.renewal.rawValue)
        else { preconditionFailure("a new connection has stream IDs") }
        state = .renewing(connection, stream)
        renew(leases.dropFirst(), on: connection, stream)
    }

    private func renew(
        _ unsent: some Sequence<Int>, on connection: LoadConnection, _ stream: StreamID
    ) {
        awaitedResponses = leases.count
        sentAt = .now()
        for lease in unsent { connection.send(Requests.renewal(of: Int64(lease)), on: stream) }
    }
}
