import Glibc
import MartletByteCoding
import MartletFileAccess
import MartletFilePlanning

/// Keeps each destination's `FileRecord` under `--state`.
///
/// All share one file, so that a kill cannot record half of a pair as loaded. Each line has a
/// destination, and fields of the form `NAME=BASE64`. Contents without `=` stand for a missing file.
struct FileRecordStore {
    private let file: LocalCacheFile
    private var released: ReleasedFileRecords
    /// Whether another process owns the directory.
    private let isReadOnly: Bool
    private(set) var records: [String: FileRecord] = [:]
    private var lines: [String: [UInt8]] = [:]

    init(directory: String, isReadOnly: Bool) {
        file = LocalCacheFile(path: directory + "/files", isPrivate: true)
        released = ReleasedFileRecords(directory: directory)
        self.isReadOnly = isReadOnly
        for (path, line) in file.read() ?? [] {
            guard let record = Self.decode(line) else { continue }
            let isObsolete: Bool = record.isFinished && access(path, F_OK) != 0
            if !isObsolete {
                records[path] = record
                lines[path] = line
            }
        }
    }

    /// The record with which to adopt a file.
    mutating func record(of definition: TemplateDefinition) -> FileRecord? {
        var record: FileRecord? = released.take(definition) ?? records[definition.destination]
        // The owner's check may be running.
        if isReadOnly { record?.beforeCheck = nil }
        return record
    }

    mutating func save(_ changes: [String: FileRecord]) throws(FileError) {
        let changed: [String: FileRecord] = changes.filter { records[$0] != $1 }
        for (path, record) in changed {
            records[path] = record
            lines[path] = Self.encode(record)
        }
        guard !changed.isEmpty, !isReadOnly else { return }
        try file.write(lines.map { (key: $0.key, payload: $0.value) })
        released.removeTaken()
    }

    private static func encode(_ record: FileRecord) -> [UInt8] {
        func text(_ value: String?) -> FileContents? { value.map { .bytes(Array($0.utf8)) } }
        let fields: KeyValuePairs<String, FileContents?> = [
            "template": text(record.template), "command": text(record.command),
            "loaded": text("\(record.isLoaded)"), "leader": text(record.leader),
            "digest": text(record.attempt?.digest.description),
            "change": text(record.attempt?.change.description),
            "beforeCheck": record.beforeCheck, "fallback": record.fallback,
        ]
        let words: [String] = fields.compactMap { name, value in
            switch value {
            case .bytes(let bytes): "\(name)=\(Base64.encode(bytes))"
            case .missing: name
            case nil: nil
            }
        }
        return Array(words.joined(separator: " ").utf8)
    }

    private static func decode(_ line: [UInt8]) -> FileRecord? {
        var fields: [String: FileContents] = [:]
        for word in line.split(separator: UInt8(ascii: " ")) {
            let parts: [ArraySlice<UInt8>] = word.split(
                separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            fields[String(decoding: parts[0], as: UTF8.self)] =
                parts.count == 1 ? .missing : Base64.decode(Array(parts[1])).map(FileContents.bytes)
        }
        func text(_ name: String) -> String? {
            fields[name]?.bytes.map { String(decoding: $0, as: UTF8.self) }
        }
        guard let template = text("template") else { return nil }
        var record = FileRecord(template: template, command: text("command"))
        record.isLoaded = text("loaded") == "true"
        record.leader = text("leader")
        record.beforeCheck = fields["beforeCheck"]
        record.fallback = fields["fallback"]
        if let digest = UInt64(text("digest") ?? ""), let change = Int(text("change") ?? "") {
            record.attempt = FileRecord.Attempt(digest: digest, change: change)
        }
        return record
    }
}
