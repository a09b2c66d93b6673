import Foundation
import Testing

@testable import MartletAgentCore

@Suite("Installing rendered files") struct FileInstallerTests {
    private let directory = FileManager.default.temporaryDirectory
        .appendingPathComponent("martlet-\(UUID().uuidString)")
    private var path: String { directory.appendingPathComponent("a.conf").path }

    private func place(
        _ text: String, _ change: (inout TemplateDefinition) -> Void = { _ in }
    ) async -> FileInstaller.Result {
        var definition = TemplateDefinition(.text(""), destination: path)
        change(&definition)
        return await FileInstaller(definition: definition).place(Array(text.utf8))
    }

    private func read(_ ending: String = "") -> String? {
        try? String(contentsOfFile: path + ending, encoding: .utf8)
    }

    private func attribute(_ key: FileAttributeKey) throws -> Int? {
        try FileManager.default.attributesOfItem(atPath: path)[key] as? Int
    }

    @Test("the directory and backup are created, and the mode is as configured or preserved")
    func access() async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        #expect(await place("1") { $0.access.mode = 0o640 } == .installed)
        #expect(try attribute(.posixPermissions) == 0o640)
        #expect(await place("1") == .unchanged)
        #expect(await place("2") { $0.keepsBackup = true } == .installed)
        #expect(read() == "2" && read(".bak") == "1")
        #expect(try attribute(.posixPermissions) == 0o640)
        guard case .failed(let reason) = await place("3", { $0.access.user = "nobody-here" }) else {
            Issue.record("an unknown user was accepted")
            return
        }
        #expect(reason.contains("nobody-here") && read() == "2")
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).count == 2)
    }

    @Test("a symlink is preserved, and a pipe is rejected", arguments: [false, true])
    func specialFiles(inPlace: Bool) async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        try #require(mkdir(directory.path, 0o700) == 0 && symlink("shared/a.conf", path) == 0)
        for text in ["1", "2"] {
            #expect(
                await place(text) { $0.isWrittenInPlace = inPlace } == .installed)
            #expect(
                try String(contentsOfFile: directory.path + "/shared/a.conf", encoding: .utf8)
                    == text)
        }
        try #require(unlink(path) == 0 && mkfifo(path, 0o600) == 0)
        guard case .failed(let reason) = await place("3", { $0.isWrittenInPlace = inPlace }) else {
            Issue.record("a pipe was written to or replaced")
            return
        }
        #expect(reason.contains("name a regular file"))
    }

    @Test(
        "neither the file nor its backup is more accessible than configured",
        arguments: [false, true])
    func backupMode(inPlace: Bool) async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        func modes(_ text: String, _ mode: UInt32?) async -> [Int] {
            _ = await place(text) {
                ($0.access.mode, $0.keepsBackup, $0.isWrittenInPlace) = (mode, true, inPlace)
            }
            return [path, path + ".bak"].compactMap {
                (try? FileManager.default.attributesOfItem(atPath: $0))?[.posixPermissions] as? Int
            }
        }
        #expect(await modes("1", 0o600) == [0o600])
        #expect(await modes("2", 0o644) == [0o644, 0o600])
        #expect(await modes("3", nil) == [0o644, 0o644])
        #expect(await modes("4", 0o640) == [0o640, 0o640])
        #expect(await modes("4", 0o600) == [0o600, 0o600])
    }

    @Test("in_place overwrites the file instead of replacing it")
    func inPlace() async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        _ = await place("1")
        let number = try attribute(.systemFileNumber)
        _ = await place("22") { $0.isWrittenInPlace = true }
        #expect(try attribute(.systemFileNumber) == number && read() == "22")
        _ = await place("3")
        #expect(try attribute(.systemFileNumber) != number && read() == "3")
    }

    @Test("the check command sees the new file, and the old file is kept if it fails")
    func checks() async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        _ = await place("old")
        func checked(_ line: String) -> (inout TemplateDefinition) -> Void {
            { $0.check = .init(words: ["/bin/sh", "-c", line], timeout: .seconds(20)) }
        }
        #expect(
            await place("new", checked("grep -q new '{{.src}}' && grep -q old '\(path)'"))
                == .installed)
        guard case .rejected = await place("bad", checked("echo {{.src}}; exit 1")) else {
            Issue.record("the file was installed although its check failed")
            return
        }
        #expect(read() == "new")
    }

    @Test(
        "a check reads a private copy, with the file's name, mode and neighbors",
        arguments: [false, true])
    func privateCopy(inPlace: Bool) async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        let home = directory.path
        let file = home + "/conf/a.conf"
        try FileManager.default.createDirectory(
            atPath: home + "/conf", withIntermediateDirectories: true)
        for name in ["conf/a.conf", "conf/mime.types", "conf/.kvagent.a.conf", "key.pem"] {
            try "old".write(toFile: "\(home)/\(name)", atomically: false, encoding: .utf8)
        }
        try #require(
            mkdir(home + "/links", 0o700) == 0 && symlink("../conf", home + "/links/l") == 0)
        let check = """
            echo {{.src}} >\(home)/copy && ! grep -r new \(home)/conf && cd "$(dirname {{.src}})" &&
            grep new a.conf && [ "$(stat -c %a a.conf)" = 640 ] && cat mime.types ../key.pem
            """
        let result = await place("new") {
            $0 = TemplateDefinition(.text(""), destination: home + "/links/l/a.conf")
            $0.check = .init(words: ["/bin/sh", "-c", check], timeout: .seconds(20))
            $0.access.mode = 0o640
            $0.isWrittenInPlace = inPlace
        }
        #expect(result == .installed)
        #expect(
            try FileManager.default.contentsOfDirectory(atPath: home + "/conf").sorted()
                == ["a.conf", "mime.types"])
        let copy = try String(contentsOfFile: home + "/copy", encoding: .utf8).dropLast()
        #expect(copy.hasSuffix(file))
        #expect(!FileManager.default.fileExists(atPath: String(copy.dropLast(file.count))))
        #expect(FileManager.default.fileExists(atPath: home + "/key.pem"))
    }
}
