import FoundationEssentials
import KVClient
import KVDiscovery
import MartletClientCommand
import MartletTextDecoding

/// Sets or removes an override of the instance that a command line names.
///
/// An override is a drain or a weight. kvctl writes it to a key of its own, and agents and readers
/// apply it to the instance. An edit of the registration itself would be lost when its owner writes
/// it again. The key has no lease, so a drained instance stays drained across a restart. If the ID
/// does not name a node, the same transaction records the node, so that the override does not pass
/// to another node that registers this ID later.
struct OverrideChange {
    private let client: KVClient
    private let options: ServiceCommand.Options
    private let catalog: ServiceCatalog
    private let before: ServiceCatalog.Service
    /// The instance's IDs in the store; at least one.
    private let ids: [String]

    /// Looks an instance up.
    ///
    /// - Parameter force: whether to accept the names as given if no such instance is registered.
    static func instance(
        _ id: String, of name: String, force: Bool, _ reason: ReasonOption,
        _ options: ServiceCommand.Options
    ) async throws -> OverrideChange {
        let client: KVClient = try options.globals.makeClient(reason: reason)
        let catalog = try await ServiceCatalog(client, options)
        let service: ServiceCatalog.Service
        let ids: [String]
        if force {
            service = (try? catalog.service(named: name)) ?? catalog.service(exactly: name)
            ids = (try? catalog.storedIDs(id, in: service)) ?? [id]
        } else {
            service = try catalog.service(named: name)
            ids = try catalog.storedIDs(id, in: service)
        }
        return OverrideChange(
            client: client, options: options, catalog: catalog, before: service, ids: ids)
    }

    /// Looks up each instance of a node, also those of which only an override is left.
    static func node(_ node: String, _ reason: ReasonOption, _ options: ServiceCommand.Options)
        async throws -> [OverrideChange]
    {
        let client: KVClient = try options.globals.makeClient(reason: reason)
        let catalog = try await ServiceCatalog(client, options)
        var changes: [OverrideChange] = []
        for service in catalog.services {
            let byPlainID = Dictionary(grouping: catalog.storedIDs(ofNode: node, in: service)) {
                OverrideOwner.plain($0, node: node).exact
            }
            changes += byPlainID.sorted { $0.key < $1.key }.map {
                OverrideChange(
                    client: client, options: options, catalog: catalog, before: service,
                    ids: $0.value)
            }
        }
        guard !changes.isEmpty else {
            throw CommandFailure(
                "the node \"\(node)\" has no registered or drained instance under \(options.keys.prefix). "
                    + "If it is running, find its name with: \(options.suggestion("show", "SERVICE"))"
            )
        }
        return changes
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

    /// The reasons of the drains from before the change.
    private var drains: [(id: String, reason: String)] {
        (instances.map { (id: $0.id, override: $0.override) } + unregistered).compactMap { entry in
            entry.override.drainReason.map { (entry.id, $0) }
        }
    }

    /// The reason of an operator's earlier drain.
    var drainReason: String? {
        drains.first { !catalog.hasTemporaryDrain($0.id, in: before) }?.reason
    }

    var wasDrained: Bool { !drains.isEmpty }

    /// Whether this instance was in service, and these changes cover all others that were.
    func isLastInService(with changes: [OverrideChange]) -> Bool {
        let serving: [ServiceInstance] = before.instances.filter(\.status.isInService)
        let related: [OverrideChange] = changes.filter { $0.service.exact == service.exact }
        guard let last = serving.last, isMatched(last.id) else { return false }
        return serving.allSatisfy { instance in related.contains { $0.isMatched(instance.id) } }
    }

    private func isMatched(_ id: String) -> Bool { ids.contains { $0.exact == id.exact } }

    /// Writes the override, or deletes it if `value` is nil, and prints the instances that it affects.
    func write(_ kind: InstanceKeys.OverrideKind, _ value: String?, done: String) async throws {
        let operations: [KVTransaction.Operation] = ids.map { id in
            let key: [UInt8] = Array(options.keys.overrideKey(kind, service: service, id: id).utf8)
            return value.map { .put(key, Array($0.utf8)) } ?? .delete(.key(key))
        }
        let owners: [KVTransaction.Operation] = value == nil ? ownerDeletes(kind) : ownerPuts
        var header: Etcd.ResponseHeader
        do {
            header = try await commit(operations + owners)
        } catch let error as KVClientError where error.isRejectionOfKey && !owners.isEmpty {
            // The user may be allowed to write only overrides. Omit the owner's key, which a
            // running agent writes by itself.
            header = try await commit(operations)
            if value != nil {
                Output.note(
                    "kvctl: cannot record the instance's node. If its agent is down, the "
                        + "\(kind.rawValue) passes to the next node with this ID: \(error)")
            }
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
        if value != nil { noteUnaffectedCallers(kind) }
    }

    /// Only an agent applies an override to the instance's own key.
    private func noteUnaffectedCallers(_ kind: InstanceKeys.OverrideKind) {
        guard let instance = instances.first(where: { !catalog.hasAgent($0) }) else { return }
        let name: String = options.globals.printer.cell(Data("\(service)/\(instance.id)".utf8))
        let effect: String =
            switch kind {
            case .drain: "keep using it. To stop their calls, stop the instance"
            case .weight: "ignore the weight. To apply it, let them use an agent's DNS or proxy"
            }
        Output.note(
            "kvctl: warning: no agent owns \(name), so its key stays as it is. Callers that read the "
                + "keys themselves, such as etcd's gRPC resolver, go-zero, Kratos and go-kit, \(effect)"
        )
    }

    private func commit(_ operations: [KVTransaction.Operation]) async throws -> Etcd.ResponseHeader
    {
        try await writing(check: options.suggestion("show", service)) { () throws(KVClientError) in
            try await client.txn(KVTransaction(if: [], then: operations).request).header
        }
    }

    private func ownerKey(_ id: String) -> [UInt8] {
        Array(OverrideOwner.key(service: service, id: id, options.keys).utf8)
    }

    /// Records the node of an ID that does not name it. Its agent may have just crashed.
    private var ownerPuts: [KVTransaction.Operation] {
        ids.compactMap { id in
            guard let node = instances.first(where: { $0.id.exact == id.exact })?.node,
                OverrideOwner.needsKey(id, node: node)
            else { return nil }
            return .put(ownerKey(id), OverrideOwner.value(node))
        }
    }

    /// Removes the record of the node together with an ID's last override.
    private func ownerDeletes(_ kind: InstanceKeys.OverrideKind) -> [KVTransaction.Operation] {
        let overrides: [InstanceOverride] = instances.map(\.override) + unregistered.map(\.override)
        let keepsOverride: Bool = overrides.contains {
            kind == .drain ? $0.weight != nil : $0.drainReason != nil
        }
        guard !keepsOverride else { return [] }
        return ids.filter { catalog.hasOwner($0, in: before) }.map { .delete(.key(ownerKey($0))) }
    }

    /// Names the node if the ID alone does not tell which machine was drained.
    func noteMatches() {
        let printer: Printer = options.globals.printer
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
