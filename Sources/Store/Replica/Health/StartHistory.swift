import MartletByteCoding
import MartletDurableLog
import MartletRaftCore

/// The processes that have run on a data directory, and where each found the end of the log.
///
/// The present length of the log cannot show that nothing was lost: a copy from when this member
/// was the only voter appends new entries, and can restart, before any peer connects.
struct StartHistory {
    private var record: StartRecord
    private var indexes: StartIndexes

    init(from disk: inout some Disk) throws(LogError) {
        record = try StartRecord.load(from: &disk)
        indexes = try StartIndexes.read(from: &disk) ?? StartIndexes()
    }

    /// The ID of the latest recorded start.
    var current: UInt64? { record.startIDs.last }

    /// Durably records a start, whose process found a log that ends at `lastIndex`.
    mutating func add(
        _ start: UInt64, lastIndex: LogIndex, to disk: inout some Disk
    ) throws(LogError) {
        if current != nil {
            let retained: Set<UInt64> = Set(record.startIDs)
            indexes.byStart = indexes.byStart.filter { retained.contains($0.key) }
            indexes.byStart[start] = lastIndex
            try indexes.save(to: &disk)
        }
        try record.add(start, to: &disk)
    }

    /// Returns the highest index that the process with this start ID can have left in a log that
    /// now ends at `lastIndex`, or nil if it has not run on this directory.
    func indexLeft(by start: UInt64, lastIndex: LogIndex) -> LogIndex? {
        starts(after: start)?.compactMap { indexes.byStart[$0] }.reduce(lastIndex, min)
    }

    /// A full record may have evicted the start, as after a long series of failed ones. Its absence
    /// then proves only that it has not run since the oldest retained start.
    private func starts(after start: UInt64) -> ArraySlice<UInt64>? {
        if let position = record.startIDs.lastIndex(of: start) {
            return record.startIDs[(position + 1)...]
        }
        return record.startIDs.count < StartRecord.maxCount ? nil : record.startIDs[...]
    }
}

/// The log's last index at each restart. It has its own file because releases up to 0.5.0 must
/// still read `starts`. Their starts have no index.
///
/// Body, little-endian: count u32, then start ID u64 and index u64 for each.
struct StartIndexes {
    var byStart: [UInt64: LogIndex] = [:]
}

extension StartIndexes: SealedRecord {
    static let file: String = "start-indexes"
    static let magic: [UInt8] = Array("MARTIDX\n".utf8)

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let pairs: [(UInt64, LogIndex)] = try reader.list(elementBytes: 16) {
            reader throws(MalformedBytes) in
            (try reader.integer(UInt64.self), try reader.integer(LogIndex.self))
        }
        self.init(byStart: Dictionary(pairs, uniquingKeysWith: min))
    }

    func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(byStart.count))
        for (start, index) in byStart.sorted(by: { $0.key < $1.key }) {
            bytes.append(littleEndian: start)
            bytes.append(littleEndian: index)
        }
    }
}
