import KVClient

/// One command's share in the markers of a change.
///
/// Commands with different prefixes or users can undo parts of one change. The first owns the
/// change's marker, and later ones join it. It stays while any of them may be unfinished, because
/// without it, their retry would revert what they have restored.
struct UndoClaim {
    let change: UndoMarker
    let isOwner: Bool
    private let keys: UndoMarker
    private let joined: UndoMarker
    private let prefix: UndoMarker
    private var created: [UndoMarker] = []

    init(_ target: ManualChange, prefix: [UInt8], _ client: KVClient) async throws(KVClientError) {
        let change: UndoMarker = UndoMarker(for: target.note, client)
        let keys: UndoMarker = UndoMarker(keysOf: target, client)
        (self.change, self.keys, joined) = (change, keys, UndoMarker(joining: change))
        self.prefix = UndoMarker(prefix: prefix, client)
        isOwner = try await change.isSet() ? keys.isSet() : true
    }

    /// Returns false if the server grants no lease.
    mutating func begin() async throws(KVClientError) -> Bool {
        // In this order, an interruption never leaves the change's marker without an owner.
        for marker in [prefix, isOwner ? keys : joined, change] {
            if try await marker.isSet() { continue }
            guard try await marker.set() else { return false }
            created.append(marker)
        }
        return true
    }

    func end() async {
        var finished: [UndoMarker] = created.reversed()
        if isOwner {
            finished = (try? await joined.isSet()) == false ? [change, keys, prefix] : [keys]
        }
        for marker in finished { await marker.clear() }
    }
}
