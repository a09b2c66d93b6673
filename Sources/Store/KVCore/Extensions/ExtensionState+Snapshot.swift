import MartletByteCoding

// Blocks 8 to 10 of a snapshot (`SnapshotFormat`).

extension ExtensionStateView {
    /// Appends the small parts: everything except the change records and the pending last wills.
    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: changeHistory.startRevision)
        bytes.append(littleEndian: ruleDeletion)
        times.append(to: &bytes)
        bytes.append(littleEndian: UInt32(wills.ended.count))
        for will in wills.ended { will.append(to: &bytes) }
        deletions.append(to: &bytes)
    }
}

/// Encodes last wills in blocks, because they hold all values that a revert would restore.
struct LastWillEncoder {
    private static let willMark: UInt8 = 0
    private static let changeMark: UInt8 = 1

    private let wills: [(lease: Int64, will: LastWill)]
    /// The index of the next will, and the number of the previous will's changes already written.
    private var next = 0
    private var changeCount = 0

    init(_ table: LastWillTable) { wills = table.sorted }

    /// Appends items until they take `blockBytes`. Returns false if none were left.
    mutating func append(to bytes: inout [UInt8], _ blockBytes: Int) -> Bool {
        let start = bytes.count
        let limit = bytes.count + blockBytes
        while bytes.count < limit {
            if next > 0, changeCount < wills[next - 1].will.changes.count {
                bytes.append(Self.changeMark)
                wills[next - 1].will.changes[changeCount].append(to: &bytes)
                changeCount += 1
            } else if next < wills.count {
                let (lease, will) = wills[next]
                bytes.append(Self.willMark)
                bytes.append(littleEndian: lease)
                will.note.append(to: &bytes)
                bytes.append(will.transaction == nil ? 0 : 1)
                bytes.append(lengthPrefixed: will.transaction ?? [])
                next += 1
                changeCount = 0
            } else {
                break
            }
        }
        return bytes.count > start
    }

    enum Item {
        case will(lease: Int64, LastWill)
        /// An unconfirmed change of the preceding last will.
        case change(UnconfirmedChange)
    }

    static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> Item {
        guard try reader.integer(UInt8.self) == willMark else {
            return .change(try UnconfirmedChange(&reader))
        }
        let lease = try reader.integer(Int64.self)
        var will = LastWill(note: try ChangeNote(&reader))
        let hasTransaction = try reader.integer(UInt8.self) != 0
        let transaction = [UInt8](try reader.lengthPrefixed())
        will.transaction = hasTransaction ? transaction : nil
        return .will(lease: lease, will)
    }
}

extension UnconfirmedChange {
    fileprivate func append(to bytes: inout [UInt8]) {
        bytes.append(lengthPrefixed: key)
        bytes.append(littleEndian: revision)
        bytes.append(value == nil ? 0 : 1)
        bytes.append(lengthPrefixed: value ?? [])
        bytes.append(littleEndian: lease)
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        key = [UInt8](try reader.lengthPrefixed())
        revision = try reader.integer()
        let hasValue = try reader.integer(UInt8.self) != 0
        let value = [UInt8](try reader.lengthPrefixed())
        self.value = hasValue ? value : nil
        lease = try reader.integer()
        guard !key.isEmpty else { throw MalformedBytes("a key is empty") }
    }
}

extension EndedWill {
    fileprivate func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: lease)
        note.append(to: &bytes)
        bytes.append(outcome.rawValue)
        bytes.append(littleEndian: time)
        bytes.append(littleEndian: revision)
        bytes.append(littleEndian: restoredCount)
        bytes.append(littleEndian: UInt32(skippedKeys.count))
        for key in skippedKeys { bytes.append(lengthPrefixed: key) }
        bytes.append(littleEndian: skippedCount)
        bytes.append(lengthPrefixed: failure.utf8)
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        lease = try reader.integer()
        note = try ChangeNote(&reader)
        guard let outcome = Outcome(rawValue: try reader.integer()) else {
            throw MalformedBytes("a last will has an unknown outcome")
        }
        self.outcome = outcome
        time = try reader.integer()
        revision = try reader.integer()
        restoredCount = try reader.integer()
        skippedKeys = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
            [UInt8](try reader.lengthPrefixed())
        }
        skippedCount = try reader.integer()
        failure = try reader.string()
    }
}

extension ChangeHistoryView {
    /// Appends the records after `last` until they take `blockBytes`. Returns the key of the last
    /// record appended, or nil if none were left.
    func append(to bytes: inout [UInt8], after last: [UInt8]?, _ blockBytes: Int) -> [UInt8]? {
        let limit = bytes.count + blockBytes
        var recordKey: [UInt8]?
        let start = (last ?? []) + [0]
        start.withUnsafeBytes { start in
            tree.scan(from: TreePosition(lead: 0, bytes: start)) { record in
                record.append(to: &bytes)
                guard bytes.count < limit else {
                    recordKey = record.withKey { [UInt8]($0) }
                    return false
                }
                recordKey = record.withKey { [UInt8]($0) }
                return true
            }
        }
        return recordKey
    }
}

extension VersionStorage {
    fileprivate func append(to bytes: inout [UInt8]) {
        withKey { bytes.append(lengthPrefixed: $0) }
        bytes.append(littleEndian: modRevision)
        bytes.append(littleEndian: createRevision)
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: lease)
        withValue { bytes.append(lengthPrefixed: $0) }
    }
}

/// The change history, last wills and related state that have been decoded from a snapshot.
struct LoadedExtensionState {
    private(set) var changeHistory = ChangeHistory()
    private(set) var wills = LastWillTable()
    private var times = TimeMarks()
    private var deletions = PrefixDeletions()
    private var ruleDeletion: Int64 = 0
    private var last: VersionStorage?
    private var lastWill: (lease: Int64, will: LastWill)?

    init() {}

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let beginning = try reader.integer(Int64.self)
        ruleDeletion = try reader.integer()
        guard beginning >= 0, ruleDeletion >= 0 else {
            throw MalformedBytes("a revision is out of bounds")
        }
        changeHistory = ChangeHistory(startRevision: beginning)
        times = try TimeMarks(&reader)
        let ended = try reader.list(elementBytes: 51) { reader throws(MalformedBytes) in
            try EndedWill(&reader)
        }
        guard ended.count <= EndedWill.limit else {
            throw MalformedBytes("too many ended last wills")
        }
        wills = LastWillTable(ended: ended)
        deletions = try PrefixDeletions(&reader)
    }

    /// Loads the last wills of one block.
    mutating func loadWills(_ reader: inout ByteReader) throws(MalformedBytes) {
        while reader.remaining > 0 {
            switch try LastWillEncoder.read(&reader) {
            case .will(let lease, let will):
                try finishWill()
                lastWill = (lease, will)
            case .change(let change):
                guard lastWill != nil else { throw MalformedBytes("a change has no last will") }
                lastWill?.will.changes.append(change)
            }
        }
    }

    /// Stores the last will being loaded. Call this at the next will and at the end of the
    /// snapshot, when all of its changes have been read.
    mutating func finishWill() throws(MalformedBytes) {
        guard let (lease, will) = lastWill else { return }
        guard wills[lease] == nil,
            will.changes.allSatisfy({ wills.lease(ofChanged: $0.key) == nil })
        else { throw MalformedBytes("two last wills have the same lease or key") }
        wills[lease] = will
        lastWill = nil
    }

    /// Loads the change history records of one block.
    mutating func loadChangeRecords(
        _ reader: inout ByteReader, upTo revision: Int64
    ) throws(MalformedBytes) {
        while reader.remaining > 0 {
            let recordKey = try reader.lengthPrefixed()
            let mod = try reader.integer(Int64.self)
            let create = try reader.integer(Int64.self)
            let version = try reader.integer(Int64.self)
            let lease = try reader.integer(Int64.self)
            let value = try reader.lengthPrefixed()
            guard mod > 1, mod <= revision, recordKey.count > 10,
                ChangeRecordKey.key(recordKey).withUnsafeBytes({ ChangeRecordKey.of($0, at: mod) })
                    .elementsEqual(recordKey)
            else { throw MalformedBytes("a change history record has an invalid key") }
            _ = try ChangeRecord.Content(value)
            if let last, last.withKey({ compareBytes($0, recordKey) }) >= 0 {
                throw MalformedBytes("the change history records are not in order")
            }
            let record = VersionStorage.make(
                createRevision: create, modRevision: mod, version: version, lease: lease,
                subRevision: 0, key: recordKey, value: value)
            changeHistory.add(record)
            last = record
        }
    }

    func install(in extensionState: ExtensionState, limits: StoreLimits) {
        extensionState.history.records = changeHistory
        extensionState.wills = wills
        extensionState.history.times = times
        extensionState.history.deletions = deletions
        extensionState.reservedKeys.ruleDeletion = ruleDeletion
        extensionState.history.records.findTruncatedRevisions(limit: limits.recordedChangesPerEntry)
    }
}
