import FoundationEssentials
import KVClient
import MartletChanges
import MartletConfigDocuments

/// A subscriber that passes a document on as text is affected by a comment, but needs no canary for it.
extension Rollouts {
    /// False if that cannot be read.
    func changesOnlyComments(_ entry: StoredRollout) async -> Bool {
        for staged in entry.values {
            let key: Data = StoredRollout.stableKey(staged)
            guard let format = DocumentFormat(fileName: key),
                let stable = try? await client.get(key),
                let before = Self.meaning(of: Array(stable.value), format),
                before == Self.meaning(of: Array(staged.value), format)
            else { return false }
        }
        return true
    }

    /// The settings alone would miss a change of quotes, and the lines a `#` within a value.
    private struct Meaning: Equatable {
        let settings: [[String]]
        let lines: [[ArraySlice<UInt8>]]
    }

    private static func meaning(of text: [UInt8], _ format: DocumentFormat) -> Meaning? {
        guard let sections = try? DocumentReader.read(text, as: format) else { return nil }
        let lines: [[ArraySlice<UInt8>]] = text.split(separator: UInt8(ascii: "\n")).map { line in
            line.prefix { $0 != UInt8(ascii: "#") }.split { $0 <= UInt8(ascii: " ") }
        }
        return Meaning(
            settings: sections.flatMap { $0.content.settings() }.map { [$0.name, $0.value] },
            lines: lines.filter { !$0.isEmpty })
    }
}
