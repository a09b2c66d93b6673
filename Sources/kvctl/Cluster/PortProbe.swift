import KVClient
import MartletHTTP1Client
import MartletReplica
import MartletSecureTransport
import NIOCore
import NIOPosix

/// Finds out what is at a client port where a gRPC request failed. It needs no login, because it
/// uses the health endpoints, which a member serves even while it starts.
struct PortProbe: Sendable {
    enum Outcome: Equatable {
        case noConnection
        case silent
        /// The port closes a connection on which nothing was sent.
        case closesAtOnce
        /// The port rejects the TLS handshake, or the request.
        case rejects
        case starting(reason: String)
        case responds
    }

    private static let startupMarker: String = "[-]startup failed: "
    private static let readMarker: String = "[-]linearizable_read failed: "
    private static let maxBytes: Int = 16 << 10
    /// Well below the time after which a member closes a connection for being idle.
    private static let closeWait: TimeAmount = .seconds(1)

    private let endpoint: Endpoint
    private let material: TLSMaterial?
    private let limit: TimeAmount
    private let eventLoops: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton

    init(_ endpoint: Endpoint, tls: KVClientTLS, limit: Duration) {
        var options: TLSOptions? = endpoint.usesTLS(with: tls) ? try? tls.options() : nil
        options?.protocols = ["http/1.1"]
        material = options.flatMap { try? TLSSource($0, isServer: false).current }
        self.endpoint = endpoint
        self.limit = TimeAmount(limit)
    }

    func run() async -> Outcome {
        do {
            let body: String = try await get("/readyz/serializable_read", material)
            guard body.hasPrefix(Self.startupMarker) else { return .responds }
            return .starting(
                reason: String(body.dropFirst(Self.startupMarker.count).prefix { $0 != "\n" }))
        } catch HTTP1Failure.noConnection {
            return .noConnection
        } catch HTTP1Failure.timedOut {
            // A plaintext server can take a ClientHello for an incomplete request, and wait.
            guard material != nil, (try? await get("/version", nil)) != nil else { return .silent }
            return .rejects
        } catch {
            return await closesAtOnce() ? .closesAtOnce : .rejects
        }
    }

    /// The cause and remedy if a fence or an unfinished restore keeps the member from serving.
    func restoreNotice() async -> String? {
        guard let body = try? await get("/readyz/linearizable_read", material),
            body.hasPrefix(Self.readMarker + RestoreGate.noticePrefix)
        else { return nil }
        return String(body.dropFirst(Self.readMarker.count).prefix { $0 != "\n" })
    }

    /// Why the member says that it cannot take part in a quorum, if it does.
    func quorumFailure() async -> String? {
        guard let body = try? await get("/health?exclude=NOSPACE", material) else { return nil }
        if body.contains("ALARM CORRUPT") { return "it has a corruption alarm" }
        if body.contains("DISK STALLED") { return "its disk has stalled" }
        if body.contains("DATA DIRECTORY MISSING") {
            return
                "its data directory, or a file in it, was deleted or moved; its data is lost when it stops"
        }
        return body.contains("RAFT NO LEADER") ? "it has no leader" : nil
    }

    private func get(_ path: String, _ material: TLSMaterial?) async throws -> String {
        let response: HTTP1Response = try await HTTP1Request.get(
            path, host: endpoint.host, port: endpoint.port, maxResponseBytes: Self.maxBytes,
            timeout: limit, on: eventLoops
        ) { channel in
            guard let material else { return }
            // The request must time out first, or silence would look like a rejection.
            try addTLSClient(material, host: endpoint.host, to: channel, limit: limit * 2) { _ in }
        }
        return String(decoding: response.body, as: UTF8.self)
    }

    private func closesAtOnce() async -> Bool {
        let bootstrap: ClientBootstrap = ClientBootstrap(group: eventLoops).connectTimeout(limit)
        guard
            let channel = try? await bootstrap.connect(host: endpoint.host, port: endpoint.port)
                .get()
        else { return false }
        let timer: Scheduled<Void> = channel.eventLoop.scheduleTask(in: Self.closeWait) {}
        channel.closeFuture.whenComplete { _ in timer.cancel() }
        defer { channel.close(promise: nil) }
        return (try? await timer.futureResult.get()) == nil
    }
}
