import EtcdWire

extension Store {
    /// Prepares a `martletpb.WillsResponse`: the pending wills by lease, then the ended ones,
    /// newest last. A request for one lease returns only its will, with its effects.
    public mutating func willsResponse(
        _ request: WillsRequest, header: ResponseHeader, for principal: Principal?,
        within bounds: RangeBounds
    ) throws(EtcdError) -> PreparedResponse {
        let encoder = WillEncoder(permissions: try permissions(of: principal), leases: leases)
        guard request.lease == 0 else {
            var out: [UInt8] = []
            header.appendField(to: &out)
            if let will = extensionState.wills[request.lease],
                encoder.mayShow(will, leasedKeys.reader)
            {
                encoder.append(
                    will, lease: request.lease, effects(of: will, lease: request.lease), to: &out)
            }
            return .message(out)
        }
        // Do not capture the whole table: the next write would have to copy its shared key index.
        let shards = extensionState.wills.shards
        let ended = extensionState.wills.ended
        let visits: Int = shards.reduce(extensionState.wills.changedKeys.count) { $0 + $1.count }
        let isSmall: Bool =
            visits <= bounds.visits && extensionState.wills.byteCount <= bounds.bytes
        return try prepare(isSmall: isSmall) { leasedKeys in
            var out: [UInt8] = []
            header.appendField(to: &out)
            for (lease, will) in LastWillTable.sorted(shards)
            where encoder.mayShow(will, leasedKeys) {
                encoder.append(will, lease: lease, [], to: &out)
            }
            for will in ended where encoder.mayShow(will) { encoder.append(will, to: &out) }
            return out
        }
    }
}

/// Encodes the wills that one user may see. It holds no store, so any thread can use it.
private struct WillEncoder: Sendable {
    /// The maximum number of keys listed for a pending will.
    private static let namedKeys: Int = 20

    private let permissions: EffectivePermissions?
    private let filter: ReservedKeyFilter?
    private let leases: LeaseTable

    init(permissions: EffectivePermissions?, leases: LeaseTable) {
        self.permissions = permissions
        self.leases = leases
        filter = ReservedKeyFilter(permissions, .everything)
    }

    /// A user sees the part of a confirmed commit that they may read, because it will revert those
    /// keys. They see a last will only if they may read all of it and run its transaction.
    func mayShow(_ will: LastWill, _ leasedKeys: TreeView<LeaseOrder>) -> Bool {
        guard let permissions else { return true }
        guard let transaction = will.transaction else {
            return will.changes.isEmpty || will.changes.contains { mayRead($0.key[...]) }
        }
        guard will.changes.allSatisfy({ mayRead($0.key[...]) }) else { return false }
        return (try? permissions.check(TxnRequest(decoding: transaction[...]), in: leasedKeys))
            != nil
    }

    private func mayRead(_ key: ArraySlice<UInt8>) -> Bool {
        permissions.map { $0.allow(.read, key: key) && filter?.hides(key: Array(key)) != true }
            ?? true
    }

    func mayShow(_ will: EndedWill) -> Bool {
        permissions.map { $0.isRoot || $0.name == will.note.user } ?? true
    }

    func append(_ will: LastWill, lease: Int64, _ effects: [WillEffect], to out: inout [UInt8]) {
        let message = WireWriter.beginMessage(2, to: &out)
        WireWriter.appendInt64(1, lease, to: &out)
        will.note.append(2, to: &out)
        WireWriter.appendInt64(3, leases[lease]?.grantedSeconds ?? 0, to: &out)
        let changes = will.changes.lazy.filter { mayRead($0.key[...]) }
        for change in changes.prefix(Self.namedKeys) {
            WireWriter.appendPresentBytes(4, change.key[...], to: &out)
        }
        WireWriter.appendInt64(5, Int64(changes.count), to: &out)
        WireWriter.appendBool(6, will.transaction != nil, to: &out)
        for effect in effects where effect.isConditional || mayRead(effect.key) {
            let field = WireWriter.beginMessage(7, to: &out)
            WireWriter.appendEnum(1, effect.kind.rawValue, to: &out)
            WireWriter.appendPresentBytes(2, effect.key, to: &out)
            if !effect.rangeEnd.isEmpty {
                WireWriter.appendPresentBytes(3, effect.rangeEnd, to: &out)
            }
            WireWriter.appendBool(4, effect.isConditional, to: &out)
            WireWriter.endMessage(field, to: &out)
        }
        WireWriter.endMessage(message, to: &out)
    }

    func append(_ will: EndedWill, to out: inout [UInt8]) {
        let message = WireWriter.beginMessage(3, to: &out)
        WireWriter.appendInt64(1, will.lease, to: &out)
        will.note.append(2, to: &out)
        WireWriter.appendEnum(3, Int32(will.outcome.rawValue), to: &out)
        WireWriter.appendUInt64(4, will.time, to: &out)
        WireWriter.appendInt64(5, will.revision, to: &out)
        WireWriter.appendInt64(6, Int64(will.restoredCount), to: &out)
        for key in will.skippedKeys { WireWriter.appendPresentBytes(7, key[...], to: &out) }
        WireWriter.appendInt64(8, Int64(will.skippedCount), to: &out)
        WireWriter.appendString(9, will.failure, to: &out)
        WireWriter.endMessage(message, to: &out)
    }
}
