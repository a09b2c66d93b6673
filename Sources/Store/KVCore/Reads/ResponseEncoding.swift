import EtcdWire

extension VersionStorage {
    var numbers: KeyValueNumbers {
        KeyValueNumbers(
            createRevision: createRevision, modRevision: modRevision, version: version,
            lease: lease)
    }

    /// Returns the number of bytes that `appendKeyValue` appends.
    func fieldSize(keysOnly: Bool = false) -> Int {
        RangeResponse.keyValueFieldSize(
            keyCount: keyLength, valueCount: keysOnly ? 0 : valueLength, numbers)
    }

    /// Appends the version as a field of type `mvccpb.KeyValue`, directly from its storage.
    func appendKeyValue(_ field: UInt8, keysOnly: Bool = false, to out: inout [UInt8]) {
        withKey { key in
            withValue { value in
                let shown = keysOnly ? UnsafeRawBufferPointer(start: nil, count: 0) : value
                WireWriter.appendKeyValue(field, key: key, value: shown, numbers, to: &out)
            }
        }
    }
}

extension RangeOutcome {
    /// An upper bound on the bytes that `encodeResponse` appends, for reserving capacity.
    public var encodedSizeBound: Int {
        versions.reduce(96) { $0 + $1.storage.fieldSize(keysOnly: keysOnly) }
    }

    /// Appends the `RangeResponse`. The header's revision is replaced by the store's revision at
    /// the time of the read.
    public func encodeResponse(_ header: ResponseHeader, into out: inout [UInt8]) {
        var header = header
        header.revision = revision
        header.appendField(to: &out)
        for version in versions {
            version.storage.appendKeyValue(2, keysOnly: keysOnly, to: &out)
        }
        RangeResponse.appendTail(more: more, count: count, to: &out)
    }
}

extension Store {
    /// Encodes the response for a read of one key at the current revision, or returns nil for any
    /// other request. Most requests are of this kind, and the general path's version list and
    /// sorting took half of their cost. The header's revision is replaced by the store's.
    public func encodePoint(
        _ request: RangeRequest, header: ResponseHeader
    ) throws(EtcdError) -> [UInt8]? {
        guard request.isPointRead else { return nil }
        try RequestValidation.check(request)
        var header = header
        header.revision = revision
        return request.key.withUnsafeBytes { key in
            tree.withVersion(key) { [header] version in
                guard let version, !version.isTombstone else {
                    return RangeResponse.encodeEmpty(header)
                }
                return version.withValue { value in
                    let shown =
                        request.keysOnly ? UnsafeRawBufferPointer(start: nil, count: 0) : value
                    return RangeResponse.encode(header, key: key, value: shown, version.numbers)
                }
            }
        }
    }
}

extension RangeRequest {
    /// Whether this reads one key at the current revision, with no relevant option but `keysOnly`.
    fileprivate var isPointRead: Bool {
        rangeEnd.isEmpty && revision <= 0 && !countOnly && minModRevision == 0
            && maxModRevision == 0 && minCreateRevision == 0 && maxCreateRevision == 0
    }
}

extension PutOutcome {
    func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        PutResponse.append(header, to: &out)
        previous?.storage.appendKeyValue(2, to: &out)
    }
}

extension DeleteRangeOutcome {
    func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        DeleteRangeResponse.append(header, deleted: deleted, to: &out)
        for version in previous { version.storage.appendKeyValue(3, to: &out) }
    }
}

extension TxnOutcome {
    /// Appends the `TxnResponse`.
    public func encodeResponse(_ header: ResponseHeader, into out: inout [UInt8]) {
        TxnResponse.append(header, succeeded: succeeded, to: &out)
        // Puts without a previous key-value have identical responses. Encoding one and copying it
        // saves 1,100 instructions in a transaction of four puts.
        var plainPut: (revision: Int64, bytes: [UInt8])?
        for response in responses {
            guard case .put(let put) = response, put.previous == nil else {
                response.append(to: &out)
                continue
            }
            if let plainPut, plainPut.revision == put.revision {
                out += plainPut.bytes
            } else {
                let start = out.count
                response.append(to: &out)
                plainPut = (put.revision, Array(out[start...]))
            }
        }
    }
}

extension OperationOutcome {
    /// Appends one element of `responses`. As in etcd, an operation's header has only the revision,
    /// and a nested transaction's header is empty.
    func append(to out: inout [UInt8]) {
        switch self {
        case .deferred: preconditionFailure("a deferred range must be encoded by a LargeResponse")
        case .range(let range):
            let operation = TxnResponse.beginOperation(.range, to: &out)
            range.encodeResponse(ResponseHeader(), into: &out)
            TxnResponse.endOperation(operation, to: &out)
        case .put(let put):
            let operation = TxnResponse.beginOperation(.put, to: &out)
            put.append(ResponseHeader(revision: put.revision), to: &out)
            TxnResponse.endOperation(operation, to: &out)
        case .deleteRange(let deletion):
            let operation = TxnResponse.beginOperation(.deleteRange, to: &out)
            deletion.append(ResponseHeader(revision: deletion.revision), to: &out)
            TxnResponse.endOperation(operation, to: &out)
        case .txn(let txn):
            let operation = TxnResponse.beginOperation(.txn, to: &out)
            txn.encodeResponse(ResponseHeader(), into: &out)
            TxnResponse.endOperation(operation, to: &out)
        }
    }
}

extension ApplyResult {
    /// The result of `encodeResponse`.
    public enum EncodeResponseResult: Equatable, Sendable {
        /// The response was appended.
        case encoded
        /// Nothing was appended: the request failed with this error.
        case failed(EtcdError)
        /// Nothing was appended: entries of this kind have no response of their own.
        case noResponse
        /// Nothing was appended: `largeResponse` produces it in steps.
        case large
    }

    /// Appends the response to the request that proposed this entry. The header's revision is
    /// replaced by the revision after the entry.
    public func encodeResponse(
        _ header: ResponseHeader, into out: inout [UInt8]
    ) -> EncodeResponseResult {
        var header = header
        header.revision = revision
        switch outcome {
        case .failure(let error): return .failed(error)
        case .noop, .leaseCheckpoint, .leaseExpiry, .leaseExpiryVoid, .configuration,
            .memberAttributes, .memberReport, .clusterVersion, .historyExpired:
            return .noResponse
        case .put(let put): put.append(header, to: &out)
        case .deleteRange(let deletion): deletion.append(header, to: &out)
        case .largeDeletion: return .large
        case .txn(let txn):
            guard !txn.isLarge else { return .large }
            // A put's response takes fewer than 24 bytes, unless it has the previous key-value.
            out.reserveCapacity(header.fieldSize + 2 + 24 * txn.responses.count)
            txn.encodeResponse(header, into: &out)
        case .compact: CompactionResponse.append(header, to: &out)
        case .leaseGrant(let lease):
            LeaseGrantResponse.append(
                header, id: lease.id, ttl: lease.grantedSeconds, to: &out)
        case .leaseRevoke: LeaseRevokeResponse.append(header, to: &out)
        case .auth, .will: header.appendField(to: &out)
        case .purged(let count):
            header.appendField(to: &out)
            WireWriter.appendInt64(2, Int64(count), to: &out)
        case .alarms(let alarms): AlarmResponse.append(header, alarms, to: &out)
        case .resync(let member):
            AlarmResponse.append(header, [Alarm(member: member, kind: .corrupt)], to: &out)
        }
        return .encoded
    }

    /// The response for which `encodeResponse` returned `large`.
    public func largeResponse(_ header: ResponseHeader) -> LargeResponse {
        var header = header
        header.revision = revision
        if case .largeDeletion(var range) = outcome {
            range.header = header
            return LargeResponse(range, committedRevision: revision)
        }
        guard case .txn(let txn) = outcome else {
            preconditionFailure("the outcome has no large response")
        }
        return LargeResponse(txn, header: header, committedRevision: revision)
    }
}

extension EtcdError {
    /// A committed entry has a request that cannot be decoded. Such requests are rejected before
    /// they are proposed; if one reaches the log anyway, it fails identically on every member.
    ///
    /// The message must not change, because a failed last will stores it in the replicated state.
    static let malformedEntry = EtcdError(
        code: .internal, message: "martlet: the log entry's request can't be read")
}
