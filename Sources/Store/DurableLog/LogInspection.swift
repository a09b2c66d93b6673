/// Decodes single log writes, for a test harness that keeps its own model of a member's disk.
package enum LogInspection {
    /// A decoded batch.
    package struct Batch {
        /// The batch's records, in order.
        package var records: [LogRecord]
        /// The commit index in the batch's trailer.
        package var commitIndex: UInt64

        /// Creates a batch.
        package init(records: [LogRecord], commitIndex: UInt64) {
            self.records = records
            self.commitIndex = commitIndex
        }
    }

    /// Decodes the batch in a write. Returns nil if the file is not a segment or the bytes are not
    /// a valid batch.
    package static func batch(
        in bytes: [UInt8], writtenTo file: String, directory: DirectoryID
    ) -> Batch? {
        guard let number = SegmentName.number(file) else { return nil }
        let seed = LogFormat.seed(segment: number, directory: directory)
        guard let parsed = BatchFrame.parse(bytes, at: 0, seed: seed),
            let records = try? parsed.records(in: bytes)
        else { return nil }
        return Batch(records: records, commitIndex: parsed.commitIndex)
    }
}
