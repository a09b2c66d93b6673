import Foundation
import MartletFilePlanning
import Testing

@testable import MartletAgentCore

@Suite("The saved records of rendered files") struct FileRecordStoreTests {
    @Test("a missing, an empty and a binary version stay distinct, and only the owner writes")
    func roundTrip() throws {
        let directory = FileManager.default.temporaryDirectory.path + "/martlet-\(UUID())"
        try #require(mkdir(directory, 0o700) == 0)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var records: [String: FileRecord] = [:]
        for contents in [FileContents.missing, .bytes([]), .bytes([0, 10, 32, 255]), nil] {
            var record = FileRecord(template: "a b\n=", command: "1f")
            record.isLoaded = false
            record.beforeCheck = contents
            record.fallback = contents
            record.leader = "é"
            record.attempt = .init(digest: .max, change: 3)
            records["\(directory)/a \"b\"\n\(records.count)"] = record
        }
        for isReadOnly in [true, false] {
            var store = FileRecordStore(directory: directory, isReadOnly: isReadOnly)
            try store.save(records)
            let saved = FileRecordStore(directory: directory, isReadOnly: false).records
            #expect(saved == (isReadOnly ? [:] : records))
        }
    }

    @Test("a command keeps its identifier, so that an upgrade reloads nothing")
    func identifier() {
        let command = TemplateDefinition.Action(words: ["true"], timeout: .seconds(30))
        #expect(command.identifier == "f69f73adfe271c40")
    }
}
