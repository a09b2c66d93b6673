import ClientCommand
import FoundationEssentials
import KVClient
import KVDiscovery
import TextDecoding

/// Sets or removes an override of the instance that a command line names.
struct OverrideChange {
    private let client: KVClient
    private let options: ServiceCommand.Options
    private let before: ServiceCatalog.Service
    /// The instance's ID in the store.
    let id: String

    /// Looks the instance up.
    ///
    /// - Parameter force: whether to accept the names as given if no such instance is registered.
    init(
        _ target: ServiceCommand.Target, force: Bool, _ reason: ReasonOption,
        _ options: ServiceCommand.Options
    ) async throws {
        self.options = options
        client = try options.globals.makeClient(reason: reason)
        let catalog: ServiceCatalog = try await ServiceCatalog(client, options)
        if force {
            before =
                (try? catalog.service(named: target.service))
                ?? catalog.service(exactly: target.service)
            id = (try? catalog.storedID(target.id, in: before)) ?? target.id
        } else {
            before = try catalog.service(named: target.service)
            id = try catalog.storedID(target.id, in: before)
        }
    }

    /// The service's name in the store.
    var service: String { before.name }

    /// The instance before the change; nil if it is not registered.
    var instance: ServiceInstance? { before.instances.first { $0.id.exact == id.exact } }

    /// The override before the change.
    var override: InstanceOverride {
        instance?.override ?? before.unregistered.first { $0.id.exact == id.exact }?.override
            ?? InstanceOverride()
    }

    /// Whether this was the only instance in service before the change.
    var isLastInService: Bool { before.instances.filter(\.status.isInService).map(\.id) == [id] }

    /// Writes the override, or deletes it if `value` is nil, and prints the result.
    func write(_ kind: InstanceKeys.OverrideKind, _ value: String?, done: String) async throws {
        let key: String = options.keys.overrideKey(kind, service: service, id: id)
        let header: Etcd.ResponseHeader = try await writing(
            check: options.suggestion("show", service)
        ) { () throws(KVClientError) in
            if let value { return try await client.put(key, value).header }
            var request: Etcd.DeleteRangeRequest = Etcd.DeleteRangeRequest()
            request.key = Data(key.utf8)
            return try await client.delete(request).header
        }
        let printer: Printer = options.globals.printer
        Output.write(printer.done("\(printer.cell(Data("\(service)/\(id)".utf8))) \(done)", header))
    }
}
