import ClientCommand
import FoundationEssentials
import KVClient
import KVDiscovery
import TextDecoding

/// The services and overrides in the store at one revision.
struct ServiceCatalog {
    /// One service. It may consist of overrides alone.
    struct Service {
        let name: String
        /// The effective instances, by ID.
        let instances: [ServiceInstance]
        /// The overrides of instances that are not registered, by ID.
        let unregistered: [(id: String, override: InstanceOverride)]

        func count(_ status: ServiceInstance.Status) -> Int {
            instances.count { $0.status == status }
        }
    }

    private let directory: ServiceDirectory
    private let options: ServiceCommand.Options

    init(_ directory: ServiceDirectory, _ options: ServiceCommand.Options) {
        self.directory = directory
        self.options = options
    }

    init(_ client: KVClient, _ options: ServiceCommand.Options) async throws(KVClientError) {
        let (pairs, revision) = try await client.state(of: .prefix(options.keys.prefix))
        if pairs.isEmpty { await SlashHint.note(for: Array(options.keys.prefix.utf8), client) }
        var directory: ServiceDirectory = ServiceDirectory(keys: options.keys)
        _ = directory.take(.state(pairs, revision: revision))
        self.init(directory, options)
    }

    private var names: [String] {
        Set(directory.names.map(\.exact)).union(directory.overrides.services.keys).sorted().map(
            \.text)
    }

    /// All services, by name.
    var services: [Service] { names.map(service(exactly:)) }

    /// The service with exactly this name, which may be empty.
    func service(exactly name: String) -> Service {
        let instances: [ServiceInstance] = directory.instances(of: name)
        let ids: Set<ExactText> = Set(instances.map(\.id.exact))
        let unregistered = (directory.overrides.services[name.exact] ?? [:])
            .filter { !ids.contains($0.key) }.sorted { $0.key < $1.key }
        return Service(
            name: name, instances: instances,
            unregistered: unregistered.map { ($0.key.text, $0.value) })
    }

    /// The service with this name. Case is ignored, as in DNS, if that is unambiguous.
    func service(named name: String) throws(CommandFailure) -> Service {
        let matches: [String] = names.filter { $0.lowercased() == name.lowercased() }
        if matches.map(\.exact).contains(name.exact) { return service(exactly: name) }
        guard matches.count == 1 else {
            throw CommandFailure(
                "there is no service \"\(name)\" under \(options.keys.prefix); list the services "
                    + "with: \(options.suggestion("list"))")
        }
        return service(exactly: matches[0])
    }

    /// The ID in the store of the instance that `id` names, which may be its Consul service ID.
    func storedID(_ id: String, in service: Service) throws(CommandFailure) -> String {
        if service.instances.contains(where: { $0.id.exact == id.exact })
            || service.unregistered.contains(where: { $0.id.exact == id.exact })
        {
            return id
        }
        let matches: [String] = service.instances.filter { $0.localID.exact == id.exact }.map(\.id)
        guard matches.count == 1 else {
            let cause: String =
                matches.isEmpty
                ? "\(service.name) has no instance \"\(id)\""
                : "\(matches.count) instances of \(service.name) have the Consul ID \"\(id)\""
            throw CommandFailure(
                "\(cause); list the IDs with: \(options.suggestion("show", service.name))")
        }
        return matches[0]
    }

    /// Names the keys that were skipped, on stderr.
    func reportFaults() {
        let printer: Printer = options.globals.printer
        for (key, reason) in directory.faults.sorted(by: { $0.key < $1.key }) {
            Output.note("kvctl: skipped \(printer.cell(Data("\(key): \(reason)".utf8)))")
        }
    }
}
