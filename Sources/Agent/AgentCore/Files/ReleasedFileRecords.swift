import FoundationEssentials
import Glibc
import KVClient
import MartletByteCoding
import MartletFileAccess
import MartletFilePlanning

/// Reads the unfinished work of agents up to 0.7.0.
///
/// `reload-HASH` exists while the command with that hash is due. Each of its lines has a path and
/// its previous contents in Base64. `unchecked-HASH` exists during the check of the destination with
/// that hash. It is empty if there was no previous file, and otherwise holds a `+` and its contents.
struct ReleasedFileRecords {
    private static let maxBytes: Int = 1 << 30

    private let directory: String
    /// The previous contents by the marker's name and the destination.
    private var markers: [String: [String: [UInt8]]] = [:]
    private var takenDestinations: Set<String> = []
    private var takenNames: Set<String> = []

    init(directory: String) {
        self.directory = directory
        let names: [String] =
            (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        for name in names where name.hasPrefix("reload-") {
            markers[name] = read(name).map(Self.previousContents)
        }
    }

    /// Returns a destination's record once; nil if it has no unfinished work.
    mutating func take(_ definition: TemplateDefinition) -> FileRecord? {
        let path: String = definition.destination
        guard takenDestinations.insert(path).inserted else { return nil }
        var record = FileRecord(template: path, command: definition.reload?.identifier)
        let journal: String = Self.name("unchecked", of: path)
        if let bytes = read(journal) {
            record.beforeCheck = bytes.isEmpty ? .missing : .bytes(Array(bytes.dropFirst()))
            takenNames.insert(journal)
        }
        let own: String? = definition.reload.map {
            Self.name("reload", of: $0.words.joined(separator: "\0"))
        }
        // The marker of a command that has been edited since is stale, and is only removed.
        for (name, previous) in markers where name == own || previous[path] != nil {
            takenNames.insert(name)
            guard name == own else { continue }
            record.isLoaded = false
            record.fallback = previous[path].map(FileContents.bytes)
        }
        return record.isFinished ? nil : record
    }

    /// Call it once the taken records are saved in the current format.
    mutating func removeTaken() {
        for name in exchange(&takenNames, with: []) { unlink("\(directory)/\(name)") }
    }

    private static func name(_ kind: String, of text: String) -> String {
        "\(kind)-\(String(StableHash.of(text), radix: 16))"
    }

    private func read(_ name: String) -> [UInt8]? {
        try? FileBytes.read("\(directory)/\(name)", maxBytes: Self.maxBytes)
    }

    private static func previousContents(_ marker: [UInt8]) -> [String: [UInt8]] {
        var contents: [String: [UInt8]] = [:]
        let lines = marker.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        // A power cut can truncate the last line.
        for line in lines.dropLast() {
            let fields: [[UInt8]?] =
                line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
                .map { Base64.decode(Array($0)) }
            guard fields.count == 2, let name = fields[0] else { continue }
            contents[String(decoding: name, as: UTF8.self)] = fields[1]
        }
        return contents
    }
}
