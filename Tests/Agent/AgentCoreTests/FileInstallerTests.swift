import Foundation
import Testing

@testable import MartletAgentCore

@Suite("Installing rendered files") struct FileInstallerTests {
    private let directory = FileManager.default.temporaryDirectory
        .appendingPathComponent("martlet-\(UUID().uuidString)")
    private var path: String { directory.appendingPathComponent("a.conf").path }

    private func place(
        _ text: String, _ change: (inout TemplateDefinition) -> Void = { _ in }
    ) async -> ReloadGroup.InstallResult? {
        var definition = TemplateDefinition(.text(""), destination: path)
        change(&definition)
        return await FileBatch.install([
            path: (FileInstaller(definition: definition), Array(text.utf8))
        ])[path]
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
        #expect(await place("1") { $0.access.mode = 0o640 } == .installed(before: nil))
        #expect(try attribute(.posixPermissions) == 0o640)
        #expect(await place("1") == .unchanged)
        #expect(await place("2") { $0.keepsBackup = true } == .installed(before: [49]))
        #expect(read() == "2" && read(".bak") == "1")
        #expect(try attribute(.posixPermissions) == 0o640)
        guard case .failed(let reason) = await place("3", { $0.access.user = "nobody-here" }) else {
            Issue.record("an unknown user was accepted")
            return
        }
        #expect(reason.contains("nobody-here") && read() == "2")
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).count == 2)
    }

    @Test(
        "a rejected file that could not be taken back never counts as checked",
        arguments: [false, true])
    func failedRestore(restarts: Bool) async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        #expect(await place("1") == .installed(before: nil))
        // Within one run, it must also work without a usable state directory.
        let state = restarts ? directory.path : path
        let journal = CheckJournal(directory: state)
        func install(_ text: String, check: String) async -> ReloadGroup.InstallResult? {
            var definition = TemplateDefinition(.text(""), destination: path)
            definition.check = .init(words: ["/bin/sh", "-c", check])
            return await FileBatch.install(
                [path: (FileInstaller(definition: definition), Array(text.utf8))],
                journal: restarts ? CheckJournal(directory: state) : journal)[path]
        }
        let obstacle = directory.path + "/.a.conf.kvagent"
        for _ in 1...2 {
            let result = try #require(await install("2", check: "mkdir '\(obstacle)'; false"))
            #expect("\(result)".contains("was not restored") && read() == "2")
        }
        try #require(rmdir(obstacle) == 0)
        let retry = try #require(await install("2", check: "false"))
        #expect("\(retry)".contains("rejected") && read() == "1")
        #expect(await install("3", check: "true") == .installed(before: [49]))
        #expect(await install("3", check: "false") == .unchanged)
    }

    @Test("a symlink is preserved, and a pipe is rejected", arguments: [false, true])
    func specialFiles(inPlace: Bool) async throws {
        defer { try? FileManager.default.removeItem(at: directory) }
        try #require(mkdir(directory.path, 0o700) == 0 && symlink("shared/a.conf", path) == 0)
        for (text, before) in [("1", nil), ("2", [49])] as [(String, [UInt8]?)] {
            #expect(
                await place(text) { $0.isWrittenInPlace = inPlace } == .installed(before: before))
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

    @Test("a bad file holds back neither a pair nor an unrelated file")
    func batch() async {
        defer { try? FileManager.default.removeItem(at: directory) }
        let endings: [String] = [".bad", ".cert", ".key", ".other"]
        let check: String = "cmp \(path).cert \(path).key && grep -q old \(path).bad"
        for text in ["old", "new"] {
            var files: [String: FileBatch.File] = [:]
            for ending in endings {
                var definition = TemplateDefinition(.text(""), destination: path + ending)
                definition.check = .init(words: ["/bin/sh", "-c", check], timeout: nil)
                files[path + ending] = (FileInstaller(definition: definition), Array(text.utf8))
            }
            _ = await FileBatch.install(files)
            #expect(endings.map { read($0) } == ["old", text, text, text])
        }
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
                == .installed(before: Array("old".utf8)))
        // A check that does not name the staged file reads the destination.
        #expect(
            await place("newer", checked("grep -q newer '\(path)'"))
                == .installed(before: Array("new".utf8)))
        for line in ["echo no {{.src}} >/dev/null; exit 1", "exit 1"] {
            guard case .failed = await place("bad", checked(line)) else {
                Issue.record("the file was installed although its check failed")
                continue
            }
            #expect(read() == "newer")
        }
    }
}
