import FoundationEssentials
import KVClient

/// An operation in the terms of the etcd API.
extension KeyOperation {
    var condition: KVTransaction.Condition? {
        isConditional ? .modRevision(of: key, .equal, storedRevision ?? 0) : nil
    }

    package func request() throws -> KVTransaction.Operation {
        switch action {
        case .read(let request): return KVTransaction.Operation(.requestRange(request))
        case .put(let value):
            var put: KVTransaction.Operation = .put(key, try value?.read() ?? Data(), lease: lease)
            put.request.requestPut.ignoreValue = value == nil
            put.request.requestPut.ignoreLease = keepsLease
            put.request.requestPut.prevKv = returnsPrevious
            return put
        case .delete:
            let parts: [KVTransaction.Operation] = deletedRanges.map { range in
                var deletion: KVTransaction.Operation = .delete(range)
                deletion.request.requestDeleteRange.prevKv = returnsPrevious
                return deletion
            }
            return parts.count == 1 ? parts[0] : .transaction(KVTransaction(then: parts))
        }
    }

    /// The reads that show what `request` would return.
    var prediction: KVTransaction.Operation {
        if case .read(let request) = action { return .init(.requestRange(request)) }
        let ranges: [KeyRange] = isDeletion ? deletedRanges : returnsPrevious ? [keys] : []
        let reads: [KVTransaction.Operation] = ranges.map {
            returnsPrevious ? .get($0) : .count($0)
        }
        return .transaction(KVTransaction(then: reads))
    }

    /// The operation's own kind of response, from that to `request` or `prediction`.
    func response(from received: Etcd.ResponseOp) -> Etcd.ResponseOp {
        guard case .responseTxn(let nested) = received.response else { return received }
        var response = Etcd.ResponseOp()
        let previous: [Etcd.KeyValue] = nested.responses.flatMap {
            $0.responseDeleteRange.prevKvs + $0.responseRange.kvs
        }
        if isDeletion {
            response.responseDeleteRange.prevKvs = previous
            response.responseDeleteRange.deleted = nested.responses.reduce(0) {
                $0 + $1.responseDeleteRange.deleted + $1.responseRange.count
            }
        } else {
            response.responsePut = Etcd.PutResponse()
            if let pair = previous.first { response.responsePut.prevKv = pair }
        }
        return response
    }
}
