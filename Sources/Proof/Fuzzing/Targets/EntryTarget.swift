import EtcdMessages
import EtcdWire
import KVCore

/// Fuzzes apply with a sequence of length-prefixed log entries.
public struct EntryTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "entries"
    /// A description of the input and the checked properties.
    public let summary = """
        arbitrary committed entries: apply handles every entry, a failure changes nothing, two \
        stores stay equal, responses are decodable, and the state survives a snapshot
        """

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        [Parts.join(StoreSeeds.entries)] + StoreSeeds.entries.map { Parts.join([$0, $0]) }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var entries = Parts.split(input[...])
        let donor = mutator.other()
        mutator.rearrange(&entries, from: Parts.split(donor[...])) { entry, mutator in
            Self.change(&entry, &mutator)
        }
        return Parts.join(entries.prefix(40)).prefixArray(Mutator.maximumBytes)
    }

    /// Mutates an entry, usually leaving its envelope header intact.
    static func change(_ entry: inout [UInt8], _ mutator: inout Mutator) {
        let head = Envelope.FormatVersion(rawValue: entry.first ?? 0)?.headerBytes ?? .max
        guard entry.count > head, !mutator.once(in: 6) else {
            entry = mutator.damage(entry)
            return
        }
        if mutator.once(in: 8) { entry[1] = UInt8(mutator.below(EntryKind.allCases.count + 1)) }
        let body = Array(entry[head...])
        let isProtobuf = (1...6).contains(entry[1]) || (15...16).contains(entry[1])
        entry =
            entry.prefixArray(head)
            + (isProtobuf ? ProtobufTree.mutate(body, &mutator) : mutator.damage(body))
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        var store = Store(limits: StoreLimits(quotaBytes: 20_000), membership: LogSeeds.membership)
        var twin = Store(limits: StoreLimits(quotaBytes: 20_000), membership: LogSeeds.membership)
        var isAccepted = false
        for (position, bytes) in Parts.split(input[...]).enumerated() {
            guard let envelope = try? Envelope(decoding: bytes) else {
                trace.note("no envelope")
                continue
            }
            let again = Envelope.encode(
                kind: envelope.kind, origin: envelope.origin, authRevision: envelope.authRevision,
                time: envelope.formatVersion == .timed ? envelope.time : nil, user: envelope.user,
                extras: envelope.extras, body: envelope.body)
            try require(again == bytes, "an envelope survives a round trip")
            let outcome = try Self.apply(envelope, UInt64(position + 1), &store)
            trace.note(outcome)
            isAccepted = isAccepted || !outcome.hasPrefix("failure")
            _ = try Self.apply(envelope, UInt64(position + 1), &twin)
            // Only the twin trims its history: trimming is local and must not affect the replicated
            // state.
            _ = twin.compactStep(budget: 3)
        }
        try Self.checkEqual(&store, &twin)
        let content = StoreSeeds.content(&store)
        try SnapshotContentTarget.check(&store, content)
        return Behaviour(isAccepted: isAccepted, trace)
    }

    /// Applies an entry, checks the per-entry properties, and returns the kind of outcome.
    private static func apply(
        _ envelope: Envelope, _ index: UInt64, _ store: inout Store
    ) throws(PropertyViolation) -> String {
        let before = (store.revision, store.stateHash, store.logicalBytes)
        let changesBefore = store.changeCount
        let result = store.apply(envelope, index: index, term: 1)
        let changeCount = store.changeCount - changesBefore
        var failure: String?
        if case .failure(let error) = result.outcome { failure = error.message }
        try EntryCheck(
            before: before, after: (store.revision, store.stateHash, store.logicalBytes),
            changeCount: changeCount, endsLeases: envelope.kind.endsLeases, failure: failure
        ).check()
        var message: [UInt8] = []
        let header = ResponseHeader(
            clusterID: 1, memberID: 1, revision: store.revision, raftTerm: 1)
        _ = result.encodeResponse(header, into: &message)
        switch result.outcome {
        case .largeDeletion:
            preconditionFailure("a deletion is deferred only if the response has a size limit")
        case .failure(let error): return "failure \(error.message)"
        case .put:
            try ResponseCheck.check(message, as: Etcdserverpb_PutResponse.self)
        case .deleteRange:
            try ResponseCheck.check(message, as: Etcdserverpb_DeleteRangeResponse.self)
        case .txn:
            try ResponseCheck.check(message, as: Etcdserverpb_TxnResponse.self)
        case .noop, .compact, .leaseGrant, .leaseRevoke, .leaseCheckpoint, .leaseExpiry,
            .leaseExpiryVoid, .configuration, .memberAttributes, .memberReport, .clusterVersion,
            .auth, .will, .historyExpired, .purged:
            break
        case .alarms, .resync: try ResponseCheck.check(message, as: Etcdserverpb_AlarmResponse.self)
        }
        return "\(envelope.kind) \(changeCount.bitWidth - changeCount.leadingZeroBitCount)"
    }

    static func checkEqual(
        _ store: inout Store, _ twin: inout Store
    ) throws(PropertyViolation) {
        let isEqual =
            store.stateHash == twin.stateHash && store.logicalBytes == twin.logicalBytes
            && store.revision == twin.revision
        let contents = (StoreSeeds.content(&store), StoreSeeds.content(&twin))
        try require(
            isEqual && contents.0 == contents.1,
            "stores that applied the same entries are equal")
    }
}

extension EntryKind {
    fileprivate var endsLeases: Bool { self == .leaseRevoke || self == .leaseExpiry }
}

/// Checks the effect of one entry on a store.
struct EntryCheck {
    typealias State = (revision: Int64, hash: UInt64, bytes: UInt64)
    var before: State
    var after: State
    var changeCount: Int
    /// Whether the entry can revoke leases. Each lease and each last will can take its own
    /// revision.
    var endsLeases = false
    /// Why the entry failed, if it did.
    var failure: String?

    func check() throws(PropertyViolation) {
        let made = Int(after.revision - before.revision)
        try require(
            endsLeases && changeCount > 0
                ? (1...changeCount).contains(made) : made == min(changeCount, 1),
            "the revision increases if and only if a key changes",
            "\(after.revision) after \(before.revision)")
        try require(
            failure == nil
                || (changeCount == 0 && after.hash == before.hash && after.bytes == before.bytes),
            "a failure changes nothing", failure ?? "")
    }
}
