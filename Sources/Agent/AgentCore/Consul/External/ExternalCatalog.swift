import EtcdMessages
import HashTreeCollections
import KVClient
import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding
import NIOCore

/// Serves `catalog/register` and `catalog/deregister`, and stores external nodes without a lease.
///
/// Every transaction compares and rewrites the node's record, which orders the changes of one node
/// across agents.
struct ExternalCatalog: Sendable {
    private static let timeLimit: TimeAmount = .seconds(10)
    /// Bounds that keep a transaction within the store's default limits.
    private static let maxOperations: Int = 100
    private static let maxTransactionBytes: Int = 512 << 10

    let client: KVClient
    let keys: InstanceKeys
    let catalog: ConsulCatalog

    func respond(
        to request: ConsulRequest, isRegistration: Bool
    ) async throws(ConsulError) -> HTTPReply {
        try request.require(.PUT)
        let change = try CatalogChange(
            request.body, isRegistration: isRegistration,
            datacenter: await catalog.view.ownNode.datacenter)
        let deadline: NIODeadline = .now() + Self.timeLimit
        while try await !attempt(change, until: deadline) {
            guard .now() < deadline else {
                throw ConsulError(
                    .internalServerError, "other clients keep changing \(change.node); retry")
            }
        }
        // The change is stored even if the caller's next read does not show it yet.
        try? await catalog.catchUp(until: deadline)
        return HTTPReply(.bool(true))
    }

    /// Returns false if another client changed the node meanwhile.
    private func attempt(
        _ change: CatalogChange, until deadline: NIODeadline
    ) async throws(ConsulError) -> Bool {
        let name: String = await catalog.view.spelling(ofNode: change.node)
        let key: String = NodeRecord.key(of: name, keys)
        let pair: Etcd.KeyValue?
        do { pair = try await client.get(key) } catch { throw ConsulError(store: error) }
        try await catalog.catchUp(until: deadline)
        let view: CatalogView = await catalog.view
        guard view.known.isComplete else {
            throw ConsulError(.internalServerError, view.known.incompleteReason)
        }
        let record: NodeRecord? = pair.flatMap { NodeRecord(Array($0.value)) }
        // The view can be newer than the record, and then its instances do not belong to it.
        guard view.spelling(ofNode: change.node) == name,
            view.known.catalog.records[name.exact] == record
        else {
            return false
        }
        let before: [ServiceInstance] = view.catalog.instances(onNode: name)
            .flatMap { view.known.directory.records(of: $0.service, id: $0.id) }
            .filter { $0.node.exact == name.exact }.map(\.withoutOverride)
        let isNewNode: Bool = pair == nil && before.isEmpty
        guard name != view.ownNode.name, record?.external != nil || isNewNode
        else {
            throw ConsulError(
                .conflict,
                "an agent or etcd client maintains the node \(name); change its services "
                    + "there, or use another node name")
        }
        var node = ExternalNode(name: name, record: record, instances: before)
        try node.apply(change.action)
        let claimed: Set<ExactText> = try newKeys(of: node.instances, in: view.known.directory)
        let batches: [[KVTransaction.Operation]] = batches(from: before, to: node.instances)
        guard node.record != record || batches.contains(where: { !$0.isEmpty }) else { return true }
        // The record changes last, so that a request that fails halfway can be repeated.
        var revision: Int64 = pair?.modRevision ?? 0
        for (index, operations) in batches.enumerated() {
            let next: NodeRecord? = index == batches.count - 1 ? node.record : record ?? node.record
            let claims: [KVTransaction.Condition] =
                operations.map { $0.request.requestPut.key + $0.request.requestDeleteRange.key }
                .filter { claimed.contains(String(decoding: $0, as: UTF8.self).exact) }
                .map { .modRevision(of: $0, .equal, 0) }
            let transaction = KVTransaction(
                if: [.modRevision(of: key, .equal, revision)] + claims,
                then: [next.map { .put(key, $0.bytes) } ?? .delete(.key(key))] + operations)
            let response: Etcd.TxnResponse
            do { response = try await client.txn(transaction.request) } catch {
                throw ConsulError(store: error)
            }
            guard response.succeeded else { return false }
            revision = response.header.revision
        }
        return true
    }

    /// The keys of the instances that are new. `ID@NODE` can also be the plain ID of another node's
    /// instance, which must not be overwritten.
    private func newKeys(of instances: [ServiceInstance], in directory: ServiceDirectory)
        throws(ConsulError) -> Set<ExactText>
    {
        var new: Set<ExactText> = []
        for instance in instances {
            let stored: [ServiceInstance] = directory.instances(
                of: instance.service, id: instance.id)
            if stored.contains(where: { $0.node == instance.node }) { continue }
            let own: [String] = [true, false].map {
                keys.key(service: instance.service, id: instance.id, isInService: $0)
            }
            guard stored.isEmpty, own.allSatisfy({ directory.fault(of: $0) == nil }) else {
                throw ConsulError(
                    .conflict, "another instance has the key \(own[0]); use another service ID")
            }
            new.formUnion(own.map(\.exact))
        }
        return new
    }

    /// The writes of the instances that differ, in at least one batch. An instance's two keys are in
    /// the same batch.
    private func batches(
        from before: [ServiceInstance], to after: [ServiceInstance]
    ) -> [[KVTransaction.Operation]] {
        func key(_ instance: ServiceInstance, isInService: Bool) -> String {
            keys.key(service: instance.service, id: instance.id, isInService: isInService)
        }
        let unchanged: Set<ServiceInstance> = Set(before)
        let kept: Set<ExactText> = Set(after.map { key($0, isInService: true).exact })
        var writes: [[KVTransaction.Operation]] = after.filter { !unchanged.contains($0) }.map {
            let isInService: Bool = $0.status.isInService
            return [
                .put(Array(key($0, isInService: isInService).utf8), InstanceRecord.bytes(of: $0)),
                .delete(.key(key($0, isInService: !isInService))),
            ]
        }
        for instance in before where !kept.contains(key(instance, isInService: true).exact) {
            writes.append([true, false].map { .delete(.key(key(instance, isInService: $0))) })
        }
        var batches: [[KVTransaction.Operation]] = [[]]
        var bytes: Int = 0
        for write in writes {
            if batches[batches.count - 1].count >= Self.maxOperations
                || bytes >= Self.maxTransactionBytes
            {
                batches = batches + [[]]
                bytes = 0
            }
            batches[batches.count - 1] += write
            bytes += write[0].request.requestPut.value.count
        }
        return batches
    }
}

extension CatalogView {
    /// The name under which a node is stored. As in Consul, letter case does not distinguish nodes.
    fileprivate func spelling(ofNode name: String) -> String {
        let names: [String] = catalog.names[.spellings(node: name.lowercased().exact)]
        return names.contains(name) ? name : names.min() ?? name
    }
}
