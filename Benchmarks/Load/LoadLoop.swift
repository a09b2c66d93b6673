import ArgumentParser
import MartletSecureTransport
import NIOCore
import NIOPosix

/// The server to load.
struct Server: Sendable {
    let host: String
    let port: Int
    /// The TLS material; nil for plaintext.
    let tls: TLSMaterial?
    /// The authentication token, if any.
    var token: String?
}

/// The flags that select the server.
struct ServerOptions: ParsableArguments {
    @Option(help: "Host and port of the server.")
    var endpoint = "127.0.0.1:2379"
    @Flag(help: "Uses TLS without verifying the server.")
    var tls = false
    @Option(help: "The client certificate for --tls.")
    var cert: String?
    @Option(help: "The key of --cert.")
    var key: String?
    @Option(help: "An authentication token from `kvload login`.")
    var token: String?

    var server: Server {
        get throws {
            let parts = endpoint.split(separator: ":")
            guard parts.count == 2, let port = Int(parts[1]) else {
                throw ValidationError("--endpoint must be HOST:PORT, not \(endpoint)")
            }
            var options = TLSOptions()
            options.verifiesPeer = false
            if let cert, let key {
                options.identity = .files(
                    certificate: TLSFile(cert, setting: "--cert"),
                    key: TLSFile(key, setting: "--key"))
            }
            options.protocols = ["h2"]
            return Server(
                host: String(parts[0]), port: port,
                tls: tls ? try TLSSource(options, isServer: false).current : nil, token: token)
        }
    }
}

/// A failure that prevents a load from running.
struct LoadError: Error, CustomStringConvertible {
    let description: String
}

/// A load that runs on one event loop and reports its outcome.
protocol Load: LoadReceiver, SendableMetatype {
    associatedtype Outcome: Sendable
    /// Starts the load. Calls `done` once, on the loop.
    func start(done: @escaping (Result<Outcome, LoadError>) -> Void)
}

extension Load {
    /// Runs a load on its own event loop and returns its outcome.
    static func run(_ make: @escaping @Sendable (any EventLoop) -> Self) async throws -> Outcome {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let promise = loop.makePromise(of: Outcome.self)
        let keeper = Keeper<Self>()
        loop.execute {
            let load = make(loop)
            keeper.load = load
            load.start { promise.completeWith($0.mapError { $0 as any Error }) }
        }
        let outcome: Result<Outcome, any Error>
        do {
            outcome = .success(try await promise.futureResult.get())
        } catch {
            outcome = .failure(error)
        }
        try await group.shutdownGracefully()
        keeper.load = nil
        return try outcome.get()
    }
}

/// Keeps a load alive until its loop has shut down, because connections still report to it after it
/// is done. `@unchecked Sendable`: it is accessed on the loop, and afterwards only by the caller.
private final class Keeper<Held>: @unchecked Sendable {
    var load: Held?
}
