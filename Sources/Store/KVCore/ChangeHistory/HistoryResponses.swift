import EtcdWire

extension ChangeNote {
    func append(_ field: UInt32, to out: inout [UInt8]) {
        let message = WireWriter.beginMessage(field, to: &out)
        WireWriter.appendUInt64(1, time, to: &out)
        for (field, text) in [(UInt32(2), user), (3, address), (4, reason)] {
            // Replace invalid UTF-8, which clients would reject in a string field.
            WireWriter.appendString(field, String(decoding: text, as: UTF8.self), to: &out)
        }
        WireWriter.appendBool(5, isAutomatic, to: &out)
        if let identity {
            let nested = WireWriter.beginMessage(6, to: &out)
            WireWriter.appendInt64(1, identity.id, to: &out)
            WireWriter.appendInt64(2, identity.after, to: &out)
            WireWriter.appendInt64(3, identity.reverts, to: &out)
            WireWriter.appendBool(4, identity.isFinished, to: &out)
            WireWriter.endMessage(nested, to: &out)
        }
        WireWriter.endMessage(message, to: &out)
    }
}

extension ChangeRecord {
    /// Appends a `martletpb.ChangeRecord` as field 2.
    fileprivate func append(replacing before: KeyValue?, keysOnly: Bool, to out: inout [UInt8]) {
        let message = WireWriter.beginMessage(2, to: &out)
        WireWriter.appendKeyValue(
            1, KeyValue(key: key[...], value: keysOnly ? [] : value[...], numbers: numbers),
            to: &out)
        WireWriter.appendInt64(2, previousRevision, to: &out)
        note.append(3, to: &out)
        if var before {
            if keysOnly { before.value = [] }
            WireWriter.appendKeyValue(4, before, to: &out)
        }
        WireWriter.endMessage(message, to: &out)
    }
}

extension Store {
    /// The maximum number of changes in one response, and its approximate maximum size.
    private static let responseChangeLimit = 10_000
    private static let responseByteLimit = 4 << 20

    /// Returns the encoded `martletpb.HistoryResponse` for a request.
    public func historyResponse(
        _ request: HistoryRequest, header: ResponseHeader, now: UInt64,
        by principal: Principal? = nil
    ) throws(EtcdError) -> [UInt8] {
        let limit =
            request.limit > 0
            ? min(Int(request.limit), Self.responseChangeLimit) : Self.responseChangeLimit
        let (changes, more) = try changeRecords(
            request, limit: limit, maximumBytes: Self.responseByteLimit, by: principal)
        var out: [UInt8] = []
        header.appendField(to: &out)
        for change in changes {
            change.append(replacing: change.before, keysOnly: request.keysOnly, to: &out)
        }
        WireWriter.appendBool(3, more, to: &out)
        WireWriter.appendInt64(4, changeHistoryStart, to: &out)
        if request.time > 0 {
            // -1 tells an ambiguous time from an unknown one, which is 0.
            let isAmbiguous = extensionState.history.times.isAmbiguous(at: request.time, now: now)
            WireWriter.appendInt64(
                5, isAmbiguous ? -1 : revision(at: request.time, now: now), to: &out)
        }
        appendTruncatedRevisions(to: &out)
        return out
    }

    private func appendTruncatedRevisions(to out: inout [UInt8]) {
        for revision in extensionState.history.records.truncatedRevisions {
            WireWriter.appendInt64(6, revision, to: &out)
        }
    }

    /// Returns the encoded `martletpb.ChangesResponse` for a request.
    public func changesResponse(
        _ request: ChangesRequest, header: ResponseHeader, by principal: Principal?
    ) throws(EtcdError) -> [UInt8] {
        let page = try changePage(request, by: principal)
        var out: [UInt8] = []
        header.appendField(to: &out)
        for (change, replaced) in page.items {
            change.append(replacing: replaced, keysOnly: request.keysOnly, to: &out)
        }
        if let next = page.next {
            WireWriter.appendInt64(3, next.revision, to: &out)
            if !next.key.isEmpty { WireWriter.appendPresentBytes(4, next.key, to: &out) }
        }
        WireWriter.appendInt64(5, changeHistoryStart, to: &out)
        appendTruncatedRevisions(to: &out)
        return out
    }
}
