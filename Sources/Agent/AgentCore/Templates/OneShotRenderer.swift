import KVClient
import KVDiscovery

/// Renders a template once from the store's current state, without writing a file.
package struct OneShotRenderer: Sendable {
    /// Why rendering failed.
    package struct Failure: Error, Sendable, CustomStringConvertible {
        /// The error, or the missing data.
        package let description: String
    }

    private static let retryInterval = Duration.milliseconds(100)

    private let client: KVClient
    private let instances: InstanceKeys
    private let machine: ServiceDefinition.Machine
    private let labels: [String: String]
    /// Where an agent keeps the earlier instances of its templates.
    private let stateDirectory: String?

    package init(
        _ client: KVClient, _ instances: InstanceKeys, on machine: ServiceDefinition.Machine,
        labels: [String: String] = [:], stateDirectory: String? = nil
    ) {
        self.stateDirectory = stateDirectory
        self.labels = labels
        self.client = client
        self.instances = instances
        self.machine = machine
    }

    /// Returns the rendered contents. It waits for missing data until the deadline, and then throws
    /// an error that lists that data.
    package func render(
        _ definition: TemplateDefinition, until deadline: ContinuousClock.Instant
    ) async throws -> [UInt8] {
        let text = LoadedTemplate(definition)
        let hosts = HostAddresses()
        var emptyServices = EmptyServiceGuard()
        if let stateDirectory, definition.keepsLastInstances == .eachCall {
            emptyServices = GuardedInstanceFiles.read(definition.destination, in: stateDirectory)
        }
        var known = Set<[UInt8]>()
        while true {
            var keys = KeyCache()
            // A denied prefix only matters if the template cannot do without it.
            var denial: KVClientError?
            for prefix in known {
                do throws(KVClientError) {
                    _ = keys.apply(try await state(of: prefix), of: prefix)
                } catch {
                    guard !error.isRetryable else { throw error }
                    _ = keys.apply(.interrupted(error), of: prefix)
                    denial = error
                }
            }
            var services = KnownInstances(keys: instances)
            _ = services.update(with: try await state(of: Array(instances.prefix.utf8)))
            let catalog = TemplateCatalog(services, on: machine, labels: labels)
            let (view, outcome) = emptyServices.render(
                text, definition.keepsLastInstances, catalog, isAfterOutage: false,
                revealsValues: true
            ) { TemplateView(text.effectiveDefinition, keys, $0, hosts, on: machine) }
            switch outcome {
            case .complete(let contents, _): return contents
            case .failed(let fault): throw Failure(description: "\(fault)")
            case .waiting(let calls):
                let needed = Set(view.dependencies.compactMap(\.prefix))
                if !needed.isSubset(of: known) {
                    known.formUnion(needed)
                    continue
                }
                if let denial { throw denial }
                guard .now < deadline else {
                    throw Failure(
                        description:
                            "\(definition.destination) is waiting for "
                            + calls.joined(separator: ", "))
                }
                try await Task.sleep(for: Self.retryInterval)
            }
        }
    }

    private func state(of prefix: [UInt8]) async throws(KVClientError) -> RangeUpdate {
        // The first update is either the full state or an interruption.
        var notices = client.follow(.prefix(prefix)).makeAsyncIterator()
        switch try await notices.next() {
        case .interrupted(let error): throw error
        case .some(let update): return update
        case nil: throw KVClientError(.cancelled, cause: "the request was cancelled")
        }
    }
}
