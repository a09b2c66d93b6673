import EtcdWire

/// One write that a lease's expiry or revocation would cause, besides deleting its attached keys.
struct WillEffect: Equatable {
    /// The raw values are those of `martletpb.WillEffect.Kind`.
    enum Kind: Int32 {
        case create = 0
        case change = 1
        case delete = 2
    }

    var kind: Kind
    var key: ArraySlice<UInt8>
    /// The end of a deleted range; empty for one key.
    var rangeEnd: ArraySlice<UInt8> = []
    /// Whether the write belongs to the last will's transaction, which may take another branch or
    /// fail.
    var isConditional = false
}

extension Store {
    /// Returns the writes that `executeWill` would make if the lease expired now.
    func effects(of will: LastWill, lease: Int64) -> [WillEffect] {
        func put(_ key: ArraySlice<UInt8>) -> WillEffect {
            WillEffect(kind: current(key) == nil ? .create : .change, key: key)
        }
        var effects: [WillEffect] = []
        for change in will.changes where change.revision != 0 {
            let isOrphan =
                change.lease == lease || (change.lease != 0 && leases[change.lease] == nil)
            if change.value != nil, !isOrphan {
                effects.append(put(change.key[...]))
            } else if current(change.key[...]) != nil {
                effects.append(WillEffect(kind: .delete, key: change.key[...]))
            }
        }
        let transaction = will.transaction.flatMap { try? TxnRequest(decoding: $0[...]) }
        transaction?.forEachWrite { write in
            var effect: WillEffect
            switch write {
            case .put(let request): effect = put(request.key)
            case .deleteRange(let request):
                effect = WillEffect(kind: .delete, key: request.key, rangeEnd: request.rangeEnd)
            case .empty, .range, .txn: return
            }
            effect.isConditional = true
            effects.append(effect)
        }
        return effects
    }
}
