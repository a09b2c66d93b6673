import Foundation
import MartletClientCommand
import MartletFileAccess
import Testing

@testable import kvctl

@Suite("The directory of --dir") final class SyncedDirectoryTests {
    private let root = NSTemporaryDirectory() + "synced-\(UUID())"

    deinit { try? FileManager.default.removeItem(atPath: root) }

    @discardableResult
    private func write(_ keys: [String: String], to directory: inout SyncedDirectory) throws
        -> [Omission]
    {
        var values = PrefixValues(prefix: [])
        for (key, value) in keys { values.values[Array(key.utf8)] = Array(value.utf8) }
        var omissions: [Omission] = []
        try directory.write(SyncedDirectory.files(for: [values], omissions: &omissions))
        return omissions
    }

    /// The visible files. An empty directory is listed with a slash, and a broken link as "broken".
    private func files(in folder: String = "") throws -> [String: String] {
        let names = try FileManager.default.contentsOfDirectory(atPath: "\(root)/\(folder)")
        var found: [String: String] = names.isEmpty ? [folder: ""] : [:]
        for name in names where !name.hasPrefix("..") {
            if let inner = try? files(in: "\(folder)\(name)/") {
                found.merge(inner) { $1 }
            } else {
                found[folder + name] =
                    (try? String(contentsOfFile: "\(root)/\(folder)\(name)", encoding: .utf8))
                    ?? "broken"
            }
        }
        return found
    }

    private func create(_ name: String, _ text: String) throws {
        try text.write(toFile: "\(root)/\(name)", atomically: true, encoding: .utf8)
    }

    @Test("the files follow the keys, also when a file becomes a directory and back")
    func changes() throws {
        var directory = SyncedDirectory(root)
        for keys in [["a": "1", "d/e/f": "2"], ["a/b": "3", "d": "4"], ["a": "5"], [:]] {
            try write(keys, to: &directory)
            #expect(try files() == keys)
        }
        try write(["a": "1", "a/b": "2", "../x": "3"], to: &directory)
        #expect(try files() == ["a/%value": "1", "a/b": "2", "%2E%2E/x": "3"])
    }

    /// The names in the directory's own inotify events, while `body` runs.
    private func events(during body: () async throws -> Void) async throws -> [String] {
        let events = inotify_init1(Int32(IN_NONBLOCK))
        defer { close(events) }
        let mask = IN_MOVED_TO | IN_MOVED_FROM | IN_CREATE | IN_DELETE | IN_MODIFY | IN_ATTRIB
        try #require(inotify_add_watch(events, root, UInt32(mask)) >= 0)
        try await body()
        var bytes = [UInt8](repeating: 0, count: 1 << 16)
        var rest = bytes.withUnsafeMutableBytes {
            Array($0.prefix(max(0, read(events, $0.baseAddress, $0.count))))
        }[...]
        var names: [String] = []
        while !rest.isEmpty {
            let length = Int(rest.withUnsafeBytes { $0.loadUnaligned(as: inotify_event.self).len })
            rest = rest.dropFirst(MemoryLayout<inotify_event>.size)
            names.append(String(decoding: rest.prefix(length).prefix { $0 != 0 }, as: UTF8.self))
            rest = rest.dropFirst(length)
        }
        return names
    }

    @Test("each changed, new or deleted file gets an event with its name after the switch")
    func namedEvents() async throws {
        var directory = SyncedDirectory(root)
        try write(["same": "1", "changed": "1", "deleted": "1"], to: &directory)
        let names = try await events {
            try directory.stage([Array("changed".utf8): []]).remove()
            try write(["same": "1", "changed": "2", "new": "1"], to: &directory)
        }
        let afterSwitch = names.drop { $0 != "..data" }.filter { !$0.hasPrefix("..") }
        #expect(afterSwitch.sorted() == ["changed", "deleted", "new"] && !names.contains("same"))
        #expect(afterSwitch.last == "deleted")
        #expect(names.filter { $0.hasPrefix("..") } == ["..data"])
    }

    @Test(
        "the removal of the replaced version causes an event in the directory itself",
        arguments: [
            (["a": "2", "b": "1", "d/c": "1"], "a"), (["a": "1", "b": "1", "d/c": "2"], "..data"),
            (["a": "1", "d/c": "1"], "..data"), ([:], "..data"),
        ])
    func closingEvent(keys: [String: String], name: String) async throws {
        var directory = SyncedDirectory(root)
        try write(["a": "1", "b": "1", "d/c": "1"], to: &directory)
        try write(keys, to: &directory)
        #expect(try await events { try await directory.removeReplacedVersions() } == [name])
        #expect(try await events { try await directory.removeReplacedVersions() } == [])
        #expect(try files() == keys)
    }

    @Test("a walk finds only the current files, also in a directory of 0.10.0")
    func walk() async throws {
        let manager = FileManager.default
        try manager.createDirectory(
            atPath: root + "/..martlet-1f", withIntermediateDirectories: true)
        try manager.createSymbolicLink(
            atPath: root + "/..data", withDestinationPath: "..martlet-1f")
        for name in ["a", "b", "c"] {
            try create("..martlet-1f/" + name, "old")
            try manager.createSymbolicLink(
                atPath: "\(root)/\(name)", withDestinationPath: "..data/" + name)
        }
        var directory = SyncedDirectory(root)
        for keys in [["a": "1", "b": "1"], ["a": "2"]] {
            try write(keys, to: &directory)
            try await directory.removeReplacedVersions()
            let contents = try #require(OpenDirectory(Array(root.utf8))).files.compactMap {
                try? String(
                    contentsOfFile: root + "/" + String(decoding: $0, as: UTF8.self),
                    encoding: .utf8)
            }
            // Each file is found in its version, and through its link.
            #expect(try files() == keys && contents == Array(keys.values) + keys.values)
        }
    }

    @Test("a reader that has resolved ..data keeps seeing one version")
    func snapshot() throws {
        var directory = SyncedDirectory(root)
        try write(["a": "1", "b": "1"], to: &directory)
        let version = try FileManager.default.destinationOfSymbolicLink(atPath: root + "/..data")
        try write(["a": "2"], to: &directory)
        #expect(try files(in: version + "/") == ["\(version)/a": "1", "\(version)/b": "1"])
    }

    @Test("a restart removes the files of keys that were deleted meanwhile, and no others")
    func restart() throws {
        var directory = SyncedDirectory(root)
        try write(["a": "1", "d/b": "2"], to: &directory)
        try create("d/mine", "x")
        directory = SyncedDirectory(root)
        try write(["c": "3"], to: &directory)
        #expect(try files() == ["c": "3", "d/mine": "x"])
    }

    @Test("another file in the way changes nothing, and an identical one is taken over")
    func conflicts() throws {
        var directory = SyncedDirectory(root)
        try write(["a": "1", "d/b": "1"], to: &directory)
        try create("mine", "x")
        try create("d/mine", "x")
        let before = try files()
        for key in ["mine", "mine/below", "d"] {
            let failure = #expect(throws: CommandFailure.self) {
                try write(["a": "2", key: "y"], to: &directory)
            }
            #expect(failure?.text.contains("is in the way") == true)
            #expect(try files() == before)
        }
        try write(["mine": "x"], to: &directory)
        try write(["mine": "y"], to: &directory)
        #expect(try files() == ["mine": "y", "d/mine": "x"])
    }

    @Test("a second writer is rejected, and a removed directory is created again")
    func ownership() throws {
        var (first, second) = (SyncedDirectory(root), SyncedDirectory(root))
        try write(["a": "1"], to: &first)
        #expect(throws: CommandFailure.self) { try write(["a": "2"], to: &second) }
        try FileManager.default.removeItem(atPath: root)
        try write(["a": "1"], to: &first)
        #expect(try files() == ["a": "1"])
    }

    @Test("keys with reserved names get no file")
    func reserved() throws {
        var directory = SyncedDirectory(root)
        let long = String(repeating: "x/", count: 600) + "y"
        let keys = ["..data/x": "", "..martlet-1": "", "a/.GIT/config": "", long: "", "b": "1"]
        #expect(try write(keys, to: &directory).count == 4)
        #expect(try files() == ["b": "1"])
    }
}
