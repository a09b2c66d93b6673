import MartletClientCommand
import FoundationEssentials
import KVClient
import KVDiscovery
import MartletTextDecoding

/// Sets or removes an override of the instance that a command line names.
struct OverrideChange {
    private let client: KVClient
    private let options: ServiceCommand.Options
    private let before: ServiceCatalog.Service
    /// The instance's IDs in the store; at least one.
    private let ids: [String]

    /// Looks the instance up.
    ///
    /// - Parameter force: whether to accept the names as given if no such instance is registered.
    init(
        _ target: ServiceCommand.Target, force: Bool, _ reason: ReasonOption,
        _ options: ServiceCommand.Options
    ) async throws {
        self.options = options
        client = try options.globals.makeClient(reason: reason)
        let catalog = try await ServiceCatalog(client, options)
        if force {
            before =
                (try? catalog.service(named: target.service))
                ?? catalog.service(exactly: target.service)
            ids = (try? catalog.storedIDs(target.id, in: before)) ?? [target.id]
        } else {
            before = try catalog.service(named: target.service)
            ids = try catalog.storedIDs(target.id, in: before)
        }
    }

    /// The service's name in the store.
    var service: String { before.name }

    /// An ID that names the instance on a command line.
    var id: String { instances.first?.id ?? ids[0] }

    /// The instance's registrations before the change.
    var instances: [ServiceInstance] { before.instances.filter { isMatched($0.id) } }

    private var unregistered: [(id: String, override: InstanceOverride)] {
        before.unregistered.filter { isMatched($0.id) }
    }

    var wasDrained: Bool {
        (instances.map(\.override) + unregistered.map(\.override)).contains {
            $0.drainReason != nil
        }
    }

    /// Whether this was the only instance in service before the change.
    var isLastInService: Bool {
        let serving: [ServiceInstance] = before.instances.filter(\.status.isInService)
        return !serving.isEmpty && serving.allSatisfy { isMatched($0.id) }
    }

    private func isMatched(_ id: String) -> Bool { ids.contains { $0.exact == id.exact } }

    /// Writes the override, or deletes it if `value` is nil, and prints the instances that it affects.
    func write(_ kind: InstanceKeys.OverrideKind, _ value: String?, done: String) async throws {
        let operations: [KVTransaction.Operation] = ids.map { id in
            let key: [UInt8] = Array(options.keys.overrideKey(kind, service: service, id: id).utf8)
            return value.map { .put(key, Array($0.utf8)) } ?? .delete(.key(key))
        }
        let header: Etcd.ResponseHeader = try await writing(
            check: options.suggestion("show", service)
        ) { () throws(KVClientError) in
            try await client.txn(KVTransaction(if: [], then: operations).request).header
        }
        let printer: Printer = options.globals.printer
        let registered: [String] = Set(instances.map(\.id.exact)).sorted().map(\.text)
        let names: [String] = (registered.isEmpty ? ids : registered).map {
            printer.cell(Data("\(service)/\($0)".utf8))
        }
        // JSON has one object for the whole write.
        for name in names.prefix(options.globals.writeOut == .json ? 1 : names.count) {
            Output.write(printer.done("\(name) \(done)", header))
        }
        if value != nil, kind == .drain { noteMatches(printer) }
    }

    /// Names the node if the ID alone does not tell which machine was drained.
    private func noteMatches(_ printer: Printer) {
        guard let first = instances.first else {
            return Output.note("kvctl: no such instance is registered now; it will start drained")
        }
        let plain: String = OverrideOwner.plain(first.id, node: first.node)
        let otherCount: Int = before.instances.count {
            !isMatched($0.id) && OverrideOwner.plain($0.id, node: $0.node).exact == plain.exact
        }
        guard otherCount > 0 else { return }
        let place: String = printer.cell(Data("\(first.node) at \(first.address)".utf8))
        Output.note(
            "kvctl: this matched only the node \(place), but other nodes use the same ID; list them "
                + "with: \(options.suggestion("show", service))")
    }
}
