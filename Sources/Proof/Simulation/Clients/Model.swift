import EtcdMessages
import EtcdWire
import Foundation
import KVCore

/// A deliberately simple implementation of etcd's data model that keeps the whole history. It
/// shares no code with the store that it is compared with.
struct Model {
    /// A version of a key; a deletion has version 0.
    struct Version: Equatable {
        var key: [UInt8]
        var value: [UInt8]
        var create: Int64
        var mod: Int64
        var version: Int64
        var lease: Int64

        var isDeletion: Bool { version == 0 }
        var storedBytes: UInt64 {
            Model.versionBytes + UInt64(key.count + value.count)
        }

        var message: Mvccpb_KeyValue {
            var message = Mvccpb_KeyValue()
            message.key = Data(key)
            message.value = Data(value)
            message.createRevision = create
            message.modRevision = mod
            message.version = version
            message.lease = lease
            return message
        }
    }
    /// The initial state of the map: its revision and at most one key.
    struct InitialState {
        var revision: Int64
        var key: [UInt8]?

        static let zero = InitialState(revision: 1, key: nil)
    }
    /// A new version of a key, with the version that it replaced.
    struct Replacement {
        var version: Version
        var previous: Version?
    }
    typealias Operation = Etcdserverpb_RequestOp
    typealias OperationResponse = Etcdserverpb_ResponseOp

    /// The quota overhead of a version in addition to its key and value, and the size of a lease.
    static let versionBytes: UInt64 = 96
    private static let leaseBytes: UInt64 = 64

    private(set) var revision: Int64 = 1
    private(set) var compacted: Int64 = 0
    /// The space quota, in bytes.
    private(set) var quota: UInt64
    /// The cluster version.
    private(set) var clusterVersion = ClusterVersionRecord.firstVersion
    /// The users, roles and permissions.
    private(set) var users = UserModel()
    /// The bytes counted towards the quota: all uncompacted versions, and the leases.
    private(set) var storedBytes: UInt64 = 0
    /// The revisions at which the end of a lease deleted its keys.
    private(set) var leaseEnds: Set<Int64> = []
    /// The revision after the last entry that deleted a validation rule.
    private(set) var ruleDeletion: Int64 = 0
    /// What the change history must say of each revision, if it retains it.
    private(set) var identities: [Int64: ChangeIdentity] = [:]
    /// The last wills and unconfirmed changes.
    var wills = WillModel()
    /// The granted TTL of each lease, in seconds.
    private(set) var leases: [Int64: Int64] = [:]
    /// The changes of each revision after `firstRevision`.
    private var changes: [[Replacement]] = []
    private var firstRevision: Int64
    private var keys: [[UInt8]] = []
    private var history: [[UInt8]: [Version]] = [:]
    private var open: [Replacement] = []

    /// Creates an empty map, or a map with a single key at a later revision.
    init(beginning: InitialState = .zero, quota: UInt64 = .max) {
        self.quota = quota
        firstRevision = beginning.revision
        guard let key = beginning.key else { return }
        revision = beginning.revision
        compacted = revision
        keys = [key]
        history[key] = [
            Version(
                key: key, value: [], create: revision, mod: revision, version: 1, lease: 0)
        ]
        storedBytes = Self.versionBytes + UInt64(key.count)
    }

    /// Models a restore: keeps the current keys and discards their history.
    ///
    /// - Parameter recordedQuota: The quota in the restored snapshot. It applies until the new
    ///   leader proposes its own, except at cluster version 1, whose snapshots have none.
    mutating func restore(at next: Int64, quota: UInt64, recordedQuota: UInt64) {
        noteOvertakenChanges()
        history = history.compactMapValues { versions in
            versions.last.flatMap { $0.isDeletion ? nil : [$0] }
        }
        // Every revision needs a change, so add a tombstone for an unused key.
        var mark: [UInt8] = [0]
        while history[mark] != nil { mark.append(0) }
        history[mark] = [
            Version(key: mark, value: [], create: 0, mod: next, version: 0, lease: 0)
        ]
        keys = history.keys.sorted { $0.lexicographicallyPrecedes($1) }
        changes = []
        revision = next
        firstRevision = next
        // A restored store with users needs a cluster version that supports them.
        if clusterVersion < ClusterVersionRecord.versionWithChangeHistory {
            clusterVersion =
                users.revision == 1
                ? ClusterVersionRecord.firstVersion : ClusterVersionRecord.versionWithUsers
        }
        self.quota = clusterVersion == ClusterVersionRecord.firstVersion ? quota : recordedQuota
        compact(to: next)
    }

    // MARK: - Reading

    /// Returns the changes made at a revision.
    func changes(at revision: Int64) -> [Replacement] {
        let place = revision - firstRevision - 1
        if place == -1, let key = keys.first(where: { history[$0]?.first?.mod == revision }) {
            return [Replacement(version: history[key]![0], previous: nil)]
        }
        return place >= 0 && place < changes.count ? changes[Int(place)] : []
    }

    /// Returns all versions of a key, including deletions and compacted versions.
    func versions(of key: [UInt8]) -> [Version] { history[key] ?? [] }

    /// The live version of a key at a revision.
    func value(_ key: [UInt8], at revision: Int64) -> Version? {
        guard let found = history[key]?.last(where: { $0.mod <= revision }), !found.isDeletion
        else { return nil }
        return found
    }

    /// The live versions in a range at a revision, sorted by key.
    func values(_ key: [UInt8], _ end: [UInt8], at revision: Int64) -> [Version] {
        if end.isEmpty { return value(key, at: revision).map { [$0] } ?? [] }
        return keys.filter { Self.contains($0, from: key, to: end) }
            .compactMap { value($0, at: revision) }
    }

    static func contains(_ key: [UInt8], from start: [UInt8], to end: [UInt8]) -> Bool {
        if end.isEmpty { return key == start }
        guard !key.lexicographicallyPrecedes(start) else { return false }
        return end == [0] || key.lexicographicallyPrecedes(end)
    }

    /// Returns the keys currently attached to a lease.
    func keys(ofLease lease: Int64) -> [[UInt8]] {
        keys.filter { value($0, at: revision)?.lease == lease }
    }

    /// Returns the response to a range at a revision, without a header. The request is not
    /// validated.
    func range(
        _ request: Etcdserverpb_RangeRequest, at revision: Int64
    ) -> Etcdserverpb_RangeResponse {
        var found = values(Array(request.key), Array(request.rangeEnd), at: revision)
        var response = Etcdserverpb_RangeResponse()
        response.count = Int64(found.count)
        if request.countOnly { return response }
        arrange(&found, for: request)
        if request.limit > 0, found.count > Int(request.limit) {
            found.removeLast(found.count - Int(request.limit))
            response.more = true
        }
        response.kvs = found.map { version in
            var message = version.message
            if request.keysOnly { message.value = Data() }
            return message
        }
        return response
    }

    /// Applies a request's revision filters and sort order.
    private func arrange(_ found: inout [Version], for request: Etcdserverpb_RangeRequest) {
        func isWithin(_ revision: Int64, _ low: Int64, _ high: Int64) -> Bool {
            (low == 0 || revision >= low) && (high == 0 || revision <= high)
        }
        let bounds = [
            request.minModRevision, request.maxModRevision, request.minCreateRevision,
            request.maxCreateRevision,
        ]
        // Without an explicit sort order or filter, the limit applies before sorting.
        if request.limit > 0, request.sortOrder == .none, bounds.allSatisfy({ $0 == 0 }) {
            found = Array(found.prefix(Int(min(request.limit, .max - 1)) + 1))
        }
        found = found.filter {
            isWithin($0.mod, bounds[0], bounds[1]) && isWithin($0.create, bounds[2], bounds[3])
        }
        guard request.sortOrder != .none || request.sortTarget != .key else { return }
        func precedes(_ a: Version, _ b: Version) -> Bool {
            switch request.sortTarget {
            case .key: a.key.lexicographicallyPrecedes(b.key)
            case .version: a.version < b.version
            case .create: a.create < b.create
            case .mod: a.mod < b.mod
            case .value: a.value.lexicographicallyPrecedes(b.value)
            case .UNRECOGNIZED: false
            }
        }
        // Ties are broken by key order.
        let order = found.indices.sorted { a, b in
            let (first, second) = request.sortOrder == .descend ? (b, a) : (a, b)
            if precedes(found[first], found[second]) { return true }
            return precedes(found[second], found[first]) ? false : a < b
        }
        found = order.map { found[$0] }
    }

    // MARK: - Writing

    private mutating func write(_ version: Version) {
        let previous = value(version.key, at: revision + 1)
        if history[version.key] == nil {
            let place = keys.firstIndex { version.key.lexicographicallyPrecedes($0) }
            keys.insert(version.key, at: place ?? keys.count)
        }
        history[version.key, default: []].append(version)
        storedBytes += version.storedBytes
        open.append(Replacement(version: version, previous: previous))
    }

    mutating func finish() {
        guard !open.isEmpty else { return }
        revision += 1
        changes.append(open)
        open.removeAll()
    }

    mutating func put(_ request: Etcdserverpb_PutRequest) -> Etcdserverpb_PutResponse {
        let key = Array(request.key)
        let old = value(key, at: revision + 1)
        write(
            Version(
                key: key, value: request.ignoreValue ? old?.value ?? [] : Array(request.value),
                create: old?.create ?? revision + 1, mod: revision + 1,
                version: (old?.version ?? 0) + 1,
                lease: request.ignoreLease ? old?.lease ?? 0 : request.lease))
        var response = Etcdserverpb_PutResponse()
        if request.prevKv, let old { response.prevKv = old.message }
        return response
    }

    mutating func delete(_ victims: [Version]) {
        for victim in victims {
            write(
                Version(
                    key: victim.key, value: [], create: 0, mod: revision + 1, version: 0, lease: 0))
        }
    }

    private mutating func deleteRange(
        _ request: Etcdserverpb_DeleteRangeRequest
    ) -> Etcdserverpb_DeleteRangeResponse {
        let victims = values(Array(request.key), Array(request.rangeEnd), at: revision + 1)
        delete(victims)
        var response = Etcdserverpb_DeleteRangeResponse()
        response.deleted = Int64(victims.count)
        if request.prevKv { response.prevKvs = victims.map(\.message) }
        return response
    }

    private mutating func endLease(_ lease: Int64) {
        let victims = keys(ofLease: lease).compactMap { value($0, at: revision) }
        if !victims.isEmpty { leaseEnds.insert(revision + 1) }
        delete(victims)
        finish()
        leases[lease] = nil
        storedBytes -= Self.leaseBytes
        executeWill(of: lease)
    }

    private mutating func compact(to target: Int64) {
        compacted = target
        storedBytes = UInt64(leases.count) * Self.leaseBytes
        for versions in history.values {
            let newest = versions.last { $0.mod <= target }
            storedBytes += versions.filter { $0.mod > target }.reduce(0) { $0 + $1.storedBytes }
            if let newest, !newest.isDeletion { storedBytes += newest.storedBytes }
        }
    }

    /// Whether `bytes` more fit within the quota.
    func fitsQuota(for bytes: UInt64) -> Bool { storedBytes + wills.storedBytes + bytes <= quota }

    /// Returns the bytes that a put adds to the store.
    private func cost(of put: Etcdserverpb_PutRequest) -> UInt64 {
        let kept = put.ignoreValue ? value(Array(put.key), at: revision)?.value.count ?? 0 : 0
        return Self.versionBytes + UInt64(put.key.count + put.value.count + kept)
    }

    /// Returns the bytes added by the puts in the branches that a transaction takes.
    private func cost(of request: Etcdserverpb_TxnRequest, path: inout ArraySlice<Bool>) -> UInt64 {
        var bytes: UInt64 = 0
        for operation in path.removeFirst() ? request.success : request.failure {
            switch operation.request {
            case .requestPut(let put): bytes += cost(of: put)
            case .requestTxn(let nested): bytes += cost(of: nested, path: &path)
            case .requestRange, .requestDeleteRange, nil: break
            }
        }
        return bytes
    }

    // MARK: - Transactions

    private func holds(_ compare: Etcdserverpb_Compare) -> Bool {
        let found = values(Array(compare.key), Array(compare.rangeEnd), at: revision)
        if found.isEmpty {
            // For a missing key, a value comparison fails and all other fields are zero.
            if compare.target == .value { return false }
            return holds(
                compare, Version(key: [], value: [], create: 0, mod: 0, version: 0, lease: 0))
        }
        return found.allSatisfy { holds(compare, $0) }
    }

    private func holds(_ compare: Etcdserverpb_Compare, _ version: Version) -> Bool {
        let order: Int
        func sign<Value: Comparable>(_ a: Value, _ b: Value) -> Int {
            if a == b { return 0 }
            return a < b ? -1 : 1
        }
        switch compare.target {
        case .version: order = sign(version.version, compare.version)
        case .create: order = sign(version.create, compare.createRevision)
        case .mod: order = sign(version.mod, compare.modRevision)
        case .lease: order = sign(version.lease, compare.lease)
        case .value:
            let value = Array(compare.value)
            if version.value == value {
                order = 0
            } else {
                order = version.value.lexicographicallyPrecedes(value) ? -1 : 1
            }
        case .UNRECOGNIZED: return false
        }
        switch compare.result {
        case .equal: return order == 0
        case .notEqual: return order != 0
        case .greater: return order > 0
        case .less: return order < 0
        case .UNRECOGNIZED: return false
        }
    }

    /// Evaluates the comparisons of all nested transactions, before anything is written.
    private func branches(_ request: Etcdserverpb_TxnRequest, into path: inout [Bool]) {
        let succeeded = request.compare.allSatisfy(holds)
        path.append(succeeded)
        for operation in succeeded ? request.success : request.failure {
            if case .requestTxn(let nested)? = operation.request { branches(nested, into: &path) }
        }
    }

    private func fault(
        _ request: Etcdserverpb_TxnRequest, path: inout ArraySlice<Bool>
    ) -> EtcdError? {
        for operation in path.removeFirst() ? request.success : request.failure {
            switch operation.request {
            case .requestPut(let put):
                if let error = fault(put) { return error }
            case .requestRange(let range):
                if range.revision > revision { return .futureRevision }
                if range.revision != 0, range.revision < compacted { return .compacted }
            case .requestTxn(let nested):
                if let error = fault(nested, path: &path) { return error }
            case .requestDeleteRange, nil: break
            }
        }
        return nil
    }

    private func fault(_ put: Etcdserverpb_PutRequest) -> EtcdError? {
        if put.ignoreValue || put.ignoreLease, value(Array(put.key), at: revision) == nil {
            return .keyNotFound
        }
        return put.lease != 0 && leases[put.lease] == nil ? .leaseNotFound : nil
    }

    private mutating func run(
        _ request: Etcdserverpb_TxnRequest, path: inout ArraySlice<Bool>
    ) -> Etcdserverpb_TxnResponse {
        var response = Etcdserverpb_TxnResponse()
        response.succeeded = path.removeFirst()
        for operation in response.succeeded ? request.success : request.failure {
            var answer = OperationResponse()
            switch operation.request {
            case .requestPut(let put): answer.responsePut = self.put(put)
            case .requestDeleteRange(let deletion):
                answer.responseDeleteRange = deleteRange(deletion)
            case .requestRange(let range):
                let newest = open.isEmpty ? revision : revision + 1
                answer.responseRange = self.range(
                    range, at: range.revision > 0 ? range.revision : newest)
            case .requestTxn(let nested): answer.responseTxn = run(nested, path: &path)
            case nil: continue
            }
            response.responses.append(answer)
        }
        return response
    }

    /// Returns the response to a read-only transaction at a revision, without a header.
    func read(
        _ request: Etcdserverpb_TxnRequest, at revision: Int64
    ) -> Result<Etcdserverpb_TxnResponse, EtcdError> {
        var past = self
        past.revision = revision
        // The member may not have applied the latest compaction, so the model ignores it here.
        past.compacted = 0
        return past.transact(request)
    }

    mutating func transact(
        _ request: Etcdserverpb_TxnRequest
    ) -> Result<Etcdserverpb_TxnResponse, EtcdError> {
        guard request.success.writeEachKeyOnce, request.failure.writeEachKeyOnce else {
            return .failure(.duplicateKey)
        }
        var path: [Bool] = []
        branches(request, into: &path)
        var remaining = path[...]
        if let error = fault(request, path: &remaining) { return .failure(error) }
        remaining = path[...]
        let bytes = cost(of: request, path: &remaining)
        guard bytes == 0 || fitsQuota(for: bytes) else { return .failure(.noSpace) }
        remaining = path[...]
        let response = run(request, path: &remaining)
        finish()
        return .success(response)
    }

    // MARK: - Entries

    /// The result of applying an entry.
    enum Outcome {
        case put(Etcdserverpb_PutResponse)
        case deleteRange(Etcdserverpb_DeleteRangeResponse)
        case txn(Etcdserverpb_TxnResponse)
        case compacted
        case granted(lease: Int64, seconds: Int64)
        case revoked(lease: Int64)
        case expired([Int64])
        /// A last will was set or cleared.
        case will
        case failed(EtcdError)
        /// Nothing was written; the member validates the request again and resubmits it.
        case outdatedValidation
        /// An auth change succeeded, possibly without changing anything.
        case users
        case nothing
    }

    /// Applies a committed entry.
    mutating func apply(_ envelope: Envelope, term: UInt64) throws -> Outcome {
        let before = rules
        let first: Int64 = revision + 1
        let outcome = try perform(envelope, term: term)
        if clusterVersion >= ClusterVersionRecord.versionWithChangeIdentity, revision >= first,
            EntryExtras(decoding: envelope.extras).reason != nil,
            let request = SimulatedRequest.id(inBody: envelope.body)
        {
            for written in first...revision {
                identities[written] = SimulatedRequest.identity(of: request)
            }
        }
        if before.contains(where: { value($0.key, at: revision) == nil }) {
            ruleDeletion = revision
        }
        return outcome
    }

    private mutating func perform(_ envelope: Envelope, term: UInt64) throws -> Outcome {
        let isOutdated = try hasOutdatedValidation(envelope)
        if isOutdated, envelope.kind == .put || envelope.kind == .txn {
            return users.denial(of: try directNeeds(of: envelope) ?? [], by: envelope.caller)
                .map(Outcome.failed) ?? .outdatedValidation
        }
        let body = Data(envelope.body)
        // An invalid transaction is rejected before its key permissions are checked.
        if let request = try envelope.transaction {
            if let error = users.denial(of: [], by: envelope.caller) { return .failed(error) }
            guard request.success.writeEachKeyOnce, request.failure.writeEachKeyOnce else {
                return .failed(.duplicateKey)
            }
        }
        if let needs = try needs(of: envelope),
            let error = users.denial(of: needs, by: envelope.caller)
        {
            return .failed(error)
        }
        if isOutdated { return .outdatedValidation }
        switch envelope.kind {
        case .put:
            let request = try Etcdserverpb_PutRequest(serializedBytes: body)
            // A single put checks the lease first, whereas a transaction checks the ignore flags
            // first.
            if request.lease != 0, leases[request.lease] == nil { return .failed(.leaseNotFound) }
            if let error = fault(request) { return .failed(error) }
            guard fitsQuota(for: cost(of: request)) else { return .failed(.noSpace) }
            let response = put(request)
            finish()
            return .put(response)
        case .deleteRange:
            let response = deleteRange(try Etcdserverpb_DeleteRangeRequest(serializedBytes: body))
            finish()
            return .deleteRange(response)
        case .txn:
            switch transact(try Etcdserverpb_TxnRequest(serializedBytes: body)) {
            case .success(let response): return .txn(response)
            case .failure(let error): return .failed(error)
            }
        case .compact:
            let target = try Etcdserverpb_CompactionRequest(serializedBytes: body).revision
            if target <= compacted { return .failed(.compacted) }
            if target > revision { return .failed(.futureRevision) }
            compact(to: target)
            return .compacted
        case .leaseGrant:
            let request = try Etcdserverpb_LeaseGrantRequest(serializedBytes: body)
            if leases[request.id] != nil { return .failed(.leaseExists) }
            guard fitsQuota(for: Self.leaseBytes) else { return .failed(.noSpace) }
            storedBytes += Self.leaseBytes
            leases[request.id] = request.ttl
            return .granted(lease: request.id, seconds: request.ttl)
        case .leaseRevoke:
            let request = try Etcdserverpb_LeaseRevokeRequest(serializedBytes: body)
            guard leases[request.id] != nil else { return .failed(.leaseNotFound) }
            endLease(request.id)
            return .revoked(lease: request.id)
        case .leaseExpiry:
            guard let expiry = LeaseExpiry.decode(envelope.body), expiry.term == term else {
                return .nothing
            }
            var ended: [Int64] = []
            for lease in expiry.ids where leases[lease] != nil {
                endLease(lease)
                ended.append(lease)
            }
            return .expired(ended)
        case .clusterVersion:
            guard let rules = ClusterVersionRecord.decode(envelope.body) else {
                throw EnvelopeError.truncated
            }
            quota = rules.quotaBytes
            clusterVersion = max(clusterVersion, rules.clusterVersion)
            return .nothing
        case .auth:
            guard let entry = AuthEntry.decode(envelope.body) else { throw EnvelopeError.truncated }
            guard clusterVersion >= ClusterVersionRecord.versionWithUsers else {
                return .failed(.notCapable)
            }
            return users.apply(entry.change, clusterVersion: clusterVersion).map(Outcome.failed)
                ?? .users
        case .confirmedCommit:
            return applyConfirmedCommit(try Martletpb_ProvisionalRequest(serializedBytes: body))
        case .will: return applyWill(try Martletpb_WillRequest(serializedBytes: body))
        case .noop, .leaseCheckpoint, .memberAttributes, .configuration, .alarm, .memberReport,
            .historyExpiry, .purge:
            return .nothing
        }
    }
}

extension [Etcdserverpb_RequestOp] {
    /// Whether no key is put twice, or both put and deleted. The two branches of a nested
    /// transaction are mutually exclusive.
    var writeEachKeyOnce: Bool { writes != nil }

    private typealias Writes = (puts: Set<Data>, deletions: [(Data, Data)])

    /// The keys and ranges that the operations may write, or nil if they conflict.
    private var writes: Writes? {
        var parts: [Writes] = []
        for operation in self {
            switch operation.request {
            case .requestPut(let put): parts.append(([put.key], []))
            case .requestDeleteRange(let deletion):
                parts.append(([], [(deletion.key, deletion.rangeEnd)]))
            case .requestTxn(let nested):
                guard let success = nested.success.writes, let failure = nested.failure.writes
                else { return nil }
                parts.append(
                    (success.puts.union(failure.puts), success.deletions + failure.deletions))
            case .requestRange, nil: break
            }
        }
        var all: Writes = ([], [])
        for part in parts {
            guard all.puts.isDisjoint(with: part.puts), !Self.meet(all.puts, part.deletions),
                !Self.meet(part.puts, all.deletions)
            else { return nil }
            all = (all.puts.union(part.puts), all.deletions + part.deletions)
        }
        return all
    }

    private static func meet(_ puts: Set<Data>, _ deletions: [(Data, Data)]) -> Bool {
        deletions.contains { start, end in
            puts.contains {
                Model.contains([UInt8]($0), from: [UInt8](start), to: [UInt8](end))
            }
        }
    }
}
