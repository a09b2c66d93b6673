import Foundation
import Synchronization
import Testing

@testable import MartletAgentCore

@Suite("Local files that are being written") final class SettledFilesTests {
    private let root: String = FileManager.default.temporaryDirectory.appending(path: "\(UUID())")
        .path
    private final class Clock: Sendable {
        let now: Mutex<ContinuousClock.Instant> = Mutex(.now)
    }
    private let clock = Clock()
    private var inputs: Set<LocalInput> = []
    /// In hours, so that every real file is young, and only `pass` makes it older.
    private lazy var files = SettledFiles(
        SettlingTimes(usual: .seconds(2 * 3_600), whileEmpty: .seconds(10 * 3_600)),
        now: { [clock] in clock.now.withLock { $0 } })

    init() throws {
        try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    /// Writes in place. Each text must have another length, because timestamps are coarse.
    private func write(_ name: String, _ text: String) throws {
        try text.write(toFile: "\(root)/\(name)", atomically: false, encoding: .utf8)
        inputs.insert(.contents("\(root)/\(name)"))
    }

    private func read(_ name: String) -> String {
        guard let file = files.file(.contents("\(root)/\(name)")) else { return "waiting" }
        return file.bytes.map { String(decoding: $0, as: UTF8.self) } ?? "missing"
    }

    /// Scans before and after this time, and returns the names of the files that have settled.
    @discardableResult
    private func pass(hours: Int) -> [String] {
        let before: Set<LocalInput> = files.refresh(inputs)
        clock.now.withLock { $0 += .seconds(hours * 3_600) }
        return before.union(files.refresh(inputs)).map { URL(filePath: $0.path).lastPathComponent }
            .sorted()
    }

    private func start(with names: String...) throws {
        for name in names { try write(name, "old") }
        #expect(names.allSatisfy { read($0) == "waiting" })
        #expect(pass(hours: 2) == names)
        #expect(names.allSatisfy { read($0) == "old" })
    }

    @Test("a file keeps its contents while it is truncated, partial or removed")
    func steps() throws {
        try start(with: "a")
        for text in ["", "n", nil, "ne", "newer"] {
            if let text { try write("a", text) } else { unlink("\(root)/a") }
            #expect(read("a") == "old")
            #expect(pass(hours: 1).isEmpty && read("a") == "old")
        }
        #expect(pass(hours: 1) == ["a"] && read("a") == "newer")
        #expect(files.nextRefresh == nil)
    }

    @Test("a renamed file is taken at once, but a write in place after it is not")
    func renames() throws {
        try start(with: "a")
        for text in ["", "1", "22"] {
            try text.write(toFile: "\(root)/a", atomically: true, encoding: .utf8)
            // The scan may come before the notification.
            if text == "1" { #expect(pass(hours: 0).isEmpty) }
            files.noteRename(to: "\(root)/a")
            #expect(pass(hours: 0) == ["a"] && read("a") == text)
        }
        try write("a", "333")
        #expect(pass(hours: 1).isEmpty && read("a") == "22")
    }

    @Test("a definition that is renamed all the time is read regularly")
    func renamedDefinition() throws {
        inputs = [.definition("\(root)/a")]
        for hour in 1...6 {
            try String(repeating: "x", count: hour).write(
                toFile: "\(root)/a", atomically: true, encoding: .utf8)
            files.noteRename(to: "\(root)/a")
            #expect(pass(hours: 1) == (hour.isMultiple(of: 2) ? ["a"] : []))
        }
    }

    @Test("an empty file takes longer to settle than a removal")
    func emptyOrRemoved() throws {
        try start(with: "a", "b")
        try write("a", "")
        unlink("\(root)/b")
        #expect(pass(hours: 4) == ["b"] && files.isGone(.contents("\(root)/b")))
        #expect(read("a") == "old" && read("b") == "missing")
        #expect(pass(hours: 6) == ["a"] && read("a") == "")
    }

    @Test("the files of a deploy settle together, but a busy file holds back no other")
    func together() throws {
        try start(with: "a", "b")
        try write("a", "1")
        pass(hours: 1)
        try write("b", "1")
        #expect(pass(hours: 1).isEmpty && read("a") == "old")
        #expect(pass(hours: 1) == ["a", "b"] && read("b") == "1")
        try write("a", "22")
        for hour in 1...13 {
            try write("b", String(repeating: "x", count: hour + 1))
            #expect(pass(hours: 1) == (hour == 4 ? ["a"] : []))
            #expect(files.keepsChanging(.contents("\(root)/b")) == (hour > 12))
        }
        #expect(read("a") == "22" && read("b") == "1")
    }

    @Test("a brief removal does not change whether a file exists, and writes do not matter")
    func existence() throws {
        let path: String = "\(root)/a"
        try write("a", "1")
        inputs = [.existence(path)]
        #expect(files.exists(path) == true)
        unlink(path)
        #expect(pass(hours: 1).isEmpty && files.exists(path) == true)
        #expect(pass(hours: 1) == ["a"] && files.exists(path) == false)
    }

    @Test("a file that changes while it is read is not used")
    func changeDuringRead() throws {
        try write("a", "old")
        let files = SettledFiles(
            .immediate,
            read: { input in
                defer { truncate(input.path, 1) }
                return LocalFile(input)
            })
        #expect(files.file(.contents("\(root)/a")) == nil)
    }

    @Test("a new definition waits for its template, instead of using the earlier text")
    func source() throws {
        try start(with: "a")
        try write("a", "")
        let definition = TemplateDefinition(.file("\(root)/a"), destination: "out")
        #expect(LoadedTemplate(definition, files: files).source == nil)
        try write("a", "newer")
        pass(hours: 2)
        #expect(LoadedTemplate(definition, files: files).source == Array("newer".utf8))
    }

    @Test("the earlier contents of a link do not escape sandbox_path")
    func sandbox() throws {
        try start(with: "secret")
        let link: String = "\(root)/box/link"
        try FileManager.default.createDirectory(
            atPath: "\(root)/box", withIntermediateDirectories: false)
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "../secret")
        inputs.insert(.contents(link))
        pass(hours: 2)
        #expect(read("box/link") == "old")
        unlink(link)
        var definition = TemplateDefinition(.text(""), destination: "out")
        definition.sandbox = "\(root)/box"
        let view = TemplateView(
            definition, KeyCache(), nil, HostAddresses(), on: .init(node: "n", address: "::1"),
            files: files)
        guard case .refused = view.file(link) else {
            Issue.record("the file was not refused")
            return
        }
    }
}
