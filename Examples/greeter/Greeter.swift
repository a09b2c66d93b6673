// A service that uses Martlet for its configuration, registration, discovery and leader election.
// docs/guides/client.md explains it, and the life-cycle drill runs two copies.

import Configuration
import KVClient
import KVConfiguration
import KVDiscovery
import KVRollouts
import Logging
import ServiceLifecycle
import UnixSignals

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

@main
struct Greeter {
    static let logger: Logger = .init(label: "greeter")

    static func main() async {
        let environment = ConfigReader(provider: EnvironmentVariablesProvider())
        do {
            let instance = ServiceInstance(
                service: "greeter", id: try environment.requiredString(forKey: "greeter.id"),
                host: environment.string(forKey: "greeter.host", default: "127.0.0.1"),
                port: try environment.requiredInt(forKey: "greeter.port"))
            let client = KVClient(try KVClientConfiguration(environment.scoped(to: "martlet")))
            try await run(instance, client)
            await client.shutdown()
        } catch {
            logger.critical("\(error)")
            exit(1)
        }
    }

    static func run(_ instance: ServiceInstance, _ client: KVClient) async throws {
        // [service]
        var options = KVConfigurationProvider.Options()
        options.validate = { _ = try Settings($0) }
        options.allowsEmptyPrefix = true  // Every setting has a default.
        options.subscriber = Subscriber(name: instance.id)
        let stored = try await KVConfigurationProvider(
            client, prefix: "/greeter/", options: options)
        let config = ConfigReader(provider: stored)

        let server = GreetingServer(instance, config)
        let registration = try ServiceRegistration(instance, client, drainTime: .seconds(2)) {
            server.isListening
        }
        let greeters = ServiceBalancer("greeter", client)
        let leadership = Leadership(of: "greeter/election", client, value: instance.id) { hold in
            try await announce(config, as: hold) { try await client.commit($0).succeeded }
        }

        // The group stops the last service first: the registration ends before the server does.
        let group = ServiceGroup(
            services: [stored, greeters, server, Visitor(greeters), leadership, registration],
            gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        try await group.run()
        // [end]
    }

    /// The leader's job: publishes each greeting, until it is cancelled.
    static func announce(
        _ config: ConfigReader, as hold: LockHandle,
        commit: @Sendable (KVTransaction) async throws -> Bool
    ) async throws {
        try await config.watchString(forKey: "greeting", default: "hello") { greetings in
            for await greeting in greetings {
                // The condition stops a former leader that has been paused.
                let write = KVTransaction(
                    if: [.held(hold)],
                    then: [.put("greeter/announcement", greeting, lease: hold.leaseID)])
                guard try await commit(write) else { return }
            }
        }
    }
}
