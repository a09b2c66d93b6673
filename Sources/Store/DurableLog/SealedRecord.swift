import MartletByteCoding

/// A small file in the data directory: magic, body and CRC-32C, always replaced as a whole.
package protocol SealedRecord {
    static var file: String { get }
    static var magic: [UInt8] { get }

    init(from reader: inout ByteReader) throws(MalformedBytes)
    func appendBody(to bytes: inout [UInt8])
}

extension SealedRecord {
    package func encoded() -> [UInt8] {
        var bytes: [UInt8] = Self.magic
        appendBody(to: &bytes)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        return bytes
    }

    /// Decodes a record, or returns nil if the bytes are corrupt.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count >= Self.magic.count + 4, bytes.starts(with: Self.magic),
            bytes.integer(UInt32.self, at: bytes.count - 4) == CRC32C.checksum(bytes.dropLast(4)),
            let record = try? bytes.dropFirst(Self.magic.count).dropLast(4).parsed({
                reader throws(MalformedBytes) in try Self(from: &reader)
            })
        else { return nil }
        self = record
    }

    /// Reads the record from its file, or returns nil if there is no file.
    package static func read(from disk: inout some Disk) throws(LogError) -> Self? {
        guard let bytes = try disk.contents(of: file) else { return nil }
        guard let record = Self(bytes) else { throw .corruptRecord(file: file) }
        return record
    }

    /// Replaces the file atomically and durably.
    package func save(to disk: inout some Disk) throws(LogError) {
        try disk.replace(Self.file, with: encoded())
    }
}

extension ByteReader {
    package mutating func strings() throws(MalformedBytes) -> [String] {
        try list(elementBytes: 4) { reader throws(MalformedBytes) in try reader.string() }
    }
}

extension [UInt8] {
    package mutating func append(strings: [String]) {
        append(littleEndian: UInt32(strings.count))
        for text in strings { append(lengthPrefixed: text.utf8) }
    }
}
