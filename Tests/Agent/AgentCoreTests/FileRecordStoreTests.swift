import Foundation
import MartletFilePlanning
import Testing

@testable import MartletAgentCore

@Suite("The saved records of rendered files") final class FileRecordStoreTests {
    private let directory = FileManager.default.temporaryDirectory.path + "/martlet-\(UUID())"

    init() throws { try #require(mkdir(directory, 0o700) == 0) }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private var journal: URL { URL(filePath: directory + "/files-unfinished") }

    private func reopened() -> FileRecordStore {
        FileRecordStore(directory: directory, isReadOnly: false)
    }

    /// The records of existing files, at rest or with a due command.
    private func records(_ numbers: Range<Int>, areLoaded: Bool) throws -> [String: FileRecord] {
        try numbers.reduce(into: [:]) { records, number in
            let path = "\(directory)/\(number).conf"
            try Data().write(to: URL(filePath: path))
            records[path] = FileRecord(template: path, command: "1f")
            records[path]?.isLoaded = areLoaded
            records[path]?.fallback = areLoaded ? nil : .bytes(Array("secret".utf8))
        }
    }

    @Test("an update leaves the list alone, and afterwards no old contents")
    func update() throws {
        var store = reopened()
        try store.save(records(0..<20, areLoaded: true))
        let list = directory + "/files"
        let date = Date(timeIntervalSince1970: 1)
        try FileManager.default.setAttributes([.modificationDate: date], ofItemAtPath: list)
        try store.save(records(0..<20, areLoaded: false))
        let before = try Data(contentsOf: journal)
        for number in 0..<20 {
            try store.save(records(number..<number + 1, areLoaded: true))
            #expect(reopened().records == store.records)
            if number == 0 { #expect(try Data(contentsOf: journal).starts(with: before)) }
        }
        let attributes = try FileManager.default.attributesOfItem(atPath: list)
        #expect(attributes[.modificationDate] as? Date == date)
        #expect(try Data(contentsOf: journal).isEmpty)
    }

    @Test("a torn save is ignored as a whole, and later ones count")
    func tornSave() throws {
        var store = reopened()
        let due = try records(0..<8, areLoaded: false)
        try store.save(due)
        let length = try Data(contentsOf: journal).count
        try store.save(records(0..<2, areLoaded: true))
        let whole = try Data(contentsOf: journal)
        for end in stride(from: length, to: whole.count - 1, by: 7) {
            try whole[..<end].write(to: journal)
            #expect(reopened().records == due)
        }
        store = reopened()
        try store.save(records(2..<3, areLoaded: true))
        #expect(reopened().records == store.records)
    }

    @Test("a removed record does not come back", arguments: [true, false])
    func removal(isLoaded: Bool) throws {
        var store = reopened()
        let saved = try records(0..<1, areLoaded: isLoaded)
        try store.save(saved)
        try store.save([:], removing: Array(saved.keys))
        #expect(reopened().records.isEmpty)
    }

    @Test("a missing, an empty and a binary version stay distinct, and only the owner writes")
    func roundTrip() throws {
        var records: [String: FileRecord] = [:]
        for contents in [FileContents.missing, .bytes([]), .bytes([0, 10, 32, 255]), nil] {
            var record = FileRecord(template: "a b\n=", command: "1f")
            record.isLoaded = false
            record.beforeCheck = contents
            record.fallback = contents
            record.companion = "é"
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
