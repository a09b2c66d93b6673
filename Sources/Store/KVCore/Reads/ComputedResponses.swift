import EtcdWire

/// A response other than a range, whose cost grows with the store. It holds the state that it is
/// computed from, so any thread can compute it.
enum ComputedResponse: Sendable {
    case hash(HashScan, StoreView, ResponseHeader)
    /// Computed in one step.
    case whole(@Sendable () throws(EtcdError) -> [UInt8])

    /// Examines about `visits` keys, and returns the message once it is complete.
    mutating func step(visits: Int) throws(EtcdError) -> [UInt8]? {
        switch self {
        case .whole(let compute): return try compute()
        case .hash(var scan, let view, let header):
            defer { self = .hash(scan, view, header) }
            return scan.step(on: view.reader, visits: visits)?.message(header)
        }
    }
}

/// A response that was small enough to be built at once, or the means to build it in steps.
public enum PreparedResponse: Sendable {
    case message([UInt8])
    case large(LargeResponse)
}

extension HashKVResult {
    fileprivate func message(_ header: ResponseHeader) -> [UInt8] {
        var message: [UInt8] = []
        header.appendField(to: &message)
        WireWriter.appendUInt64(2, UInt64(hash), to: &message)
        WireWriter.appendInt64(3, compactedRevision, to: &message)
        WireWriter.appendInt64(4, hashRevision, to: &message)
        return message
    }
}

extension Store {
    /// Prepares the `HashKVResponse` for a revision.
    public mutating func hashResponse(
        revision requested: Int64, header: ResponseHeader, within bounds: RangeBounds
    ) throws(EtcdError) -> PreparedResponse {
        if tree.count + history.end - history.start <= bounds.visits, versionBytes <= bounds.bytes {
            return .message(try hashKV(revision: requested).message(header))
        }
        let scan = HashScan(revision: try reader.readRevision(requested))
        return .large(LargeResponse(.hash(scan, takeView(), header)))
    }

    /// Prepares the `LeaseLeasesResponse`. As in etcd, the user must be allowed to read the keys of
    /// all leases.
    ///
    /// - Parameter expiry: Returns a lease's expiry time, by which the list is sorted.
    public mutating func leasesResponse(
        header: ResponseHeader, by principal: Principal?, within bounds: RangeBounds,
        expiry: @escaping @Sendable (LeaseInfo) -> UInt64
    ) throws(EtcdError) -> PreparedResponse {
        let permissions = try self.permissions(of: principal).flatMap { $0.isRoot ? nil : $0 }
        return try prepare(isSmall: leases.count <= bounds.visits) {
            [leases] leasedKeys throws(EtcdError) in
            let all = leases.sorted()
            if let permissions {
                for lease in all { try permissions.check(.read, lease: lease.id, in: leasedKeys) }
            }
            var message: [UInt8] = []
            LeaseLeasesResponse.append(header, to: &message)
            for (_, id) in all.map({ (expiry($0), $0.id) }).sorted(by: <) {
                LeaseLeasesResponse.appendLease(id: id, to: &message)
            }
            return message
        }
    }

    /// A `LeaseTimeToLiveResponse` with the lease's keys appended.
    public mutating func appendingKeys(
        ofLease id: Int64, to response: [UInt8], within bounds: RangeBounds
    ) throws(EtcdError) -> PreparedResponse {
        try prepare(isSmall: leasedKeys.reader.liveCount(leads: id...id) <= bounds.visits) {
            leasedKeys in
            var message = response
            leasedKeys.scan(lead: id, .everything) { version in
                version.withKey { LeaseTimeToLiveResponse.appendKey($0, to: &message) }
                return true
            }
            return message
        }
    }

    /// Computes a small response at once, and any other from a view.
    mutating func prepare(
        isSmall: Bool,
        _ compute: @escaping @Sendable (TreeView<LeaseOrder>) throws(EtcdError) -> [UInt8]
    ) throws(EtcdError) -> PreparedResponse {
        if isSmall { return .message(try compute(leasedKeys.reader)) }
        let view = leasedKeys.takeView()
        return .large(LargeResponse(.whole { () throws(EtcdError) in try compute(view) }))
    }
}
