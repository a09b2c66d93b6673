import EtcdWire

// Entries that change leases.
extension Store {
    mutating func performGrant(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        let request = try decoding { () throws(WireError) in
            try LeaseGrantRequest(decoding: body)
        }
        try RequestValidation.check(request)
        // The proposer has already chosen an ID and raised the TTL to the minimum.
        guard request.id != 0, request.ttl > 0 else { throw .malformedEntry }
        guard leases[request.id] == nil else { throw .leaseExists }
        try checkQuota(adding: StoreLimits.leaseBytes)
        let lease = LeaseInfo(id: request.id, grantedSeconds: request.ttl)
        leases[request.id] = lease
        combine(lease, as: .leaseGrant)
        activity.grantedLeases += 1
        return .leaseGrant(lease)
    }

    mutating func performRevoke(
        _ envelope: Envelope, _ rights: EffectivePermissions?, _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        let request = try decoding { () throws(WireError) in
            try LeaseRevokeRequest(decoding: envelope.body)
        }
        try rights?.check(.write, lease: request.id, in: leasedKeys.reader)
        guard leases[request.id] != nil else { throw .leaseNotFound }
        try check(rights, will: request.id)
        if let rights, appliesIndirectPermissions {
            try checkIndirect(lease: request.id, rights)
        }
        guard visits(keyCount(ofLeases: [request.id]), within: keyLimit) else { return nil }
        revoke(request.id)
        executeWill(of: request.id, by: envelope.entry)
        return .leaseRevoke(id: request.id)
    }

    mutating func performExpiry(
        _ envelope: Envelope, term: UInt64, _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        guard let expiry = LeaseExpiry.decode(envelope.body) else { throw .malformedEntry }
        guard expiry.term == term else { return .leaseExpiryVoid }
        let ids = expiry.ids.filter { leases[$0] != nil }
        guard visits(keyCount(ofLeases: ids), within: keyLimit) else { return nil }
        for id in ids where leases[id] != nil {
            revoke(id)
            executeWill(of: id, by: envelope.entry)
            activity.expiredLeases += 1
        }
        return .leaseExpiry(ids: ids)
    }

    mutating func performCheckpoint(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let checkpoint = LeaseCheckpoint.decode(body) else { throw .malformedEntry }
        return .leaseCheckpoint(apply(checkpoint))
    }

    mutating func performWill(
        _ envelope: Envelope, _ rights: EffectivePermissions?
    ) throws(EtcdError) -> ApplyResult.Outcome {
        let request = try decoding { () throws(WireError) in
            try LeaseTransaction(decoding: envelope.body)
        }
        try applyWill(request, by: envelope.entry, rights)
        combine(.will, envelope.body)
        return .will(lease: request.lease)
    }

    /// Removes a lease and deletes its keys, in key order and in one revision.
    private mutating func revoke(_ id: Int64) {
        var victims: [VersionStorage] = []
        visitKeys(ofLease: id) { version in
            victims.append(version)
            return true
        }
        for victim in victims { delete(victim) }
        finishRevision()
        if let lease = leases[id] { combine(lease, as: .leaseRevoke) }
        leases[id] = nil
        permissionCache.forgetKeyWriter(of: id)
        activity.revokedLeases += 1
    }

    private mutating func apply(_ checkpoint: LeaseCheckpoint) -> [LeaseInfo] {
        var updated: [LeaseInfo] = []
        for item in checkpoint.items {
            guard var lease = leases[item.id] else { continue }
            lease.remainingSeconds = min(max(0, item.remainingSeconds), lease.grantedSeconds)
            leases[item.id] = lease
            combine(lease, as: .leaseCheckpoint)
            updated.append(lease)
        }
        return updated
    }

    private mutating func combine(_ lease: LeaseInfo, as kind: EntryKind) {
        hasher.combine(UInt64(kind.rawValue))
        hasher.combine(lease.id)
        hasher.combine(lease.grantedSeconds)
        hasher.combine(lease.remainingSeconds)
    }
}
