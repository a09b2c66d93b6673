import Glibc
import KVClient
import MartletByteCoding
import MartletFileAccess
import MartletFilePlanning

/// Keeps the records of the files that are being updated.
///
/// Each save appends one line, so a kill cannot record half of a pair as loaded. A line has a
/// checksum, and then pairs of a path in Base64 and a record, all separated by tabs. A record at rest
/// ends the earlier ones of its path.
///
/// The file is written anew once half of it is obsolete. That takes constant time per saved byte on
/// average, and leaves no old contents behind when all work is done.
struct FileJournal {
    private static let maxBytes: Int = 4 << 30

    private let path: String
    /// The encoded pairs that are not obsolete, by destination.
    private var entries: [String: String] = [:]
    private var entryBytes: Int = 0
    /// The size of all pairs in the file. Nil if it may end in a torn line, or lack some entries.
    private var writtenBytes: Int?

    init(path: String) { self.path = path }

    /// Returns the latest record of each destination.
    func read() -> [String: FileRecord] {
        guard let file = try? FileDestination.regularFile(path),
            let bytes = try? FileBytes.read(file, maxBytes: Self.maxBytes)
        else { return [:] }
        var records: [String: FileRecord] = [:]
        for line in bytes.split(separator: UInt8(ascii: "\n")) {
            let fields: [ArraySlice<UInt8>] = line.split(separator: UInt8(ascii: "\t"))
            let pairs: [String] = fields.dropFirst().map { String(decoding: $0, as: UTF8.self) }
            guard Self.line(of: pairs).dropLast() == line else { break }
            for index in stride(from: 1, to: fields.count - 1, by: 2) {
                guard let name = Base64.decode(Array(fields[index])) else { continue }
                records[String(decoding: name, as: UTF8.self)] = FileRecord(
                    encoded: Array(fields[index + 1]))
            }
        }
        return records
    }

    /// Saves all of these records, or none. The first call must have all that are not at rest.
    mutating func save(_ records: [String: FileRecord]) throws(FileError) {
        var pairs: [String] = []
        for (destination, record) in records {
            guard !record.isAtRest || entries[destination] != nil else { continue }
            let pair: String =
                Base64.encode(Array(destination.utf8)) + "\t"
                + String(decoding: record.encoded, as: UTF8.self)
            pairs.append(pair)
            entryBytes -= entries[destination]?.utf8.count ?? 0
            entries[destination] = record.isAtRest ? nil : pair
            entryBytes += entries[destination]?.utf8.count ?? 0
        }
        let addedBytes: Int = pairs.reduce(0) { $0 + $1.utf8.count }
        if let written = writtenBytes.take(), written + addedBytes <= 2 * entryBytes,
            pairs.isEmpty || append(Self.line(of: pairs))
        {
            writtenBytes = written + addedBytes
        } else {
            let line: [UInt8] = entries.isEmpty ? [] : Self.line(of: Array(entries.values))
            try AtomicFile.write(line, to: path, isPrivate: true, isSynced: true)
            writtenBytes = entryBytes
        }
    }

    private static func line(of pairs: [String]) -> [UInt8] {
        let text: String = pairs.joined(separator: "\t")
        return Array("\(String(StableHash.of(text), radix: 16))\t\(text)\n".utf8)
    }

    /// Returns whether the line is on disk.
    private func append(_ line: [UInt8]) -> Bool {
        let descriptor: Int32 = open(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        guard (try? FileBytes.write(line, to: descriptor, name: path)) != nil else { return false }
        return fdatasync(descriptor) == 0
    }
}

extension FileRecord {
    /// The record between two updates of its file.
    var atRest: FileRecord { FileRecord(template: template, command: command) }

    var isAtRest: Bool { self == atRest }
}
