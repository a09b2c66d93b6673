import Foundation
import KVClient
import MartletChanges
import MartletClientCommand
import MartletFileAccess
import Testing

@testable import kvctl

@Suite("Values and files")
struct FileTests {
    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    @Test("an editor's newline is not added to a value that had none")
    func newline() {
        #expect(EditCommand.edited(bytes("b\r\n"), from: bytes("a"), isNew: false) == bytes("b"))
        #expect(EditCommand.edited(bytes("a\n"), from: bytes("a"), isNew: false) == nil)
        #expect(EditCommand.edited(bytes("b\n"), from: bytes("a"), isNew: false) == bytes("b"))
        #expect(EditCommand.edited(bytes("b\n"), from: bytes("a\n"), isNew: false) == bytes("b\n"))
        #expect(EditCommand.edited(bytes("a\n"), from: bytes("a\n"), isNew: false) == nil)
    }

    @Test(
        "an edit is checked in the syntax that its name or its old value shows",
        arguments: [
            ("a.yml", "a: 1", "", true), ("a.json", "", "[1]", false), ("a", "{}", "{", true),
            ("a", "x", "{", false),
            ("a.yml", "", "a: [", true), ("a.yml", "", "a: 1\r\n---\r\n- b\r\n", false),
            ("a.toml", "", "a =", true),
            ("c/appsettings.json", "", "{} // comment", false),
        ])
    func syntax(key: String, old: String, new: String, isMalformed: Bool) {
        #expect(
            (DocumentSyntax.fault(in: bytes(new), of: key, replacing: bytes(old)) != nil)
                == isMalformed)
    }

    @Test(
        "an exclusion matches as in .gitignore",
        arguments: [
            ("*.md", "a/b.md", true), ("*.md", "a.mdx", false), ("/a", "b/a", false),
            ("./a", "a", true),
            ("a/*.md", "a/b/c.md", false), ("a/**/c", "a/c", true), ("**/*.md", "a.md", true),
            ("docs/", "docs", false), ("docs/", "a/docs/b", true), (".*", "a/.gitkeep", true),
            ("eu/**/", "eu/a", false), ("eu/**/", "eu/a/b", true), ("eu/**", "eu/a", true),
        ])
    func exclusion(pattern: String, path: String, matches: Bool) {
        #expect(PathPattern(argument: pattern)?.matches(bytes(path)) == matches)
    }

    @Test(
        "a replaced file keeps its mode, and a private one is for its owner only",
        arguments: [
            (nil, true, 0o600), (0o644, true, 0o600), (0o600, false, 0o600), (0o750, false, 0o750),
        ] as [(Int?, Bool, Int)])
    func modes(old: Int?, isPrivate: Bool, expected: Int) throws {
        let manager = FileManager.default
        let path = manager.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { unlink(path) }
        if let old {
            _ = manager.createFile(
                atPath: path, contents: nil, attributes: [.posixPermissions: old])
        }
        try AtomicFile(path, isPrivate: isPrivate).commit(isSynced: false)
        #expect(try manager.attributesOfItem(atPath: path)[.posixPermissions] as? Int == expected)
    }

    @Test("a file appears only when it is complete")
    func wholeFiles() throws {
        let manager = FileManager.default
        let directory = manager.temporaryDirectory.appendingPathComponent(
            "whole-\(UUID().uuidString)")
        try manager.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? manager.removeItem(at: directory) }
        let path = directory.appendingPathComponent("state").path
        for content in ["first", "second"] {
            let before = try manager.contentsOfDirectory(atPath: directory.path)
            let file = try AtomicFile(path)
            try file.write(bytes(content))
            // A kill at this point would leave no new file.
            #expect(try manager.contentsOfDirectory(atPath: directory.path) == before)
            try file.commit(isSynced: true)
            #expect(try manager.contentsOfDirectory(atPath: directory.path) == ["state"])
            #expect(try FileIO.read(path) == bytes(content))
        }
    }
}

@Suite("Keys as files")
struct KeyPathMappingTests {
    private func path(_ key: String) -> String {
        KeyPathMapping.path(ofKey: Array(key.utf8)).map { String(decoding: $0, as: UTF8.self) }
            .joined(separator: "/")
    }

    @Test(
        "key segments become file names, and only invalid names are escaped",
        arguments: [
            ("a/..b/c", "a/..b/c"), ("100%", "100%"), ("a%2Fb", "a%2Fb"), ("cache/", "cache/%"),
            ("/a//b", "%/a/%/b"), ("", "%"), ("../x", "%2E%2E/x"), ("a/.", "a/%2E"),
            ("a\0b", "%x610062"),
            // Names that look like escapes.
            ("%", "%%"), ("%2E", "%%2E"), ("%%2E", "%%%2E"), ("%value", "%%value"),
        ])
    func names(key: String, expected: String) {
        #expect(path(key) == expected)
        #expect(KeyPathMapping.meaning(ofPath: Array(expected.utf8)) == .key(Array(key.utf8)))
    }

    @Test("every key round-trips through a path whose components are valid file names")
    func reversible() {
        var generator = SystemRandomNumberGenerator()
        let pieces = ["%", "/", ".", "2E", "value", "\0", "x61", "ä", "\u{ff}", "n"]
        for _ in 0..<5_000 {
            var key: [UInt8] = []
            for _ in 0..<Int.random(in: 0...8, using: &generator) {
                let piece = pieces.randomElement(using: &generator) ?? ""
                let times = Int.random(in: 0..<20, using: &generator) == 0 ? 254 : 1
                for _ in 0..<times { key += piece.utf8 }
            }
            let names = KeyPathMapping.path(ofKey: key)
            #expect(names.allSatisfy { (1...255).contains($0.count) && !$0.contains(0) })
            #expect(!names.contains { $0 == [0x2e] || $0 == [0x2e, 0x2e] })
            #expect(!names.contains { $0.contains(0x2f) })
            let joined = Array(names.joined(separator: [0x2f]))
            #expect(KeyPathMapping.meaning(ofPath: joined) == .key(key))
        }
    }

    @Test("the value of a key with children is stored in its directory's %value file")
    func ownValue() {
        #expect(KeyPathMapping.meaning(ofPath: Array("db/%value".utf8)) == .key(Array("db".utf8)))
        #expect(KeyPathMapping.meaning(ofPath: Array("%value".utf8)) == .directory)
    }

    @Test(
        "a prefix that ends in a letter or digit gets a slash, and any other is unchanged",
        arguments: [
            ("config", "config/a"), ("config/", "config/a"), ("web-", "web-a"), ("/", "/a"),
            ("", "a"), ("/täst", "/täst/a"),
        ])
    func prefix(text: String, key: String) {
        #expect(
            DirectoryPrefix(Array(text.utf8)).key(ofPath: Array("a".utf8)) == Array(key.utf8))
    }

    @Test("the root's %value file maps to the prefix's own key, unless that would be empty")
    func folderKey() {
        let own = Array("%value".utf8)
        #expect(DirectoryPrefix(Array("config".utf8)).key(ofPath: own) == Array("config".utf8))
        #expect(DirectoryPrefix([]).key(ofPath: own) == nil)
        #expect(DirectoryPrefix([]).key(ofPath: Array("%".utf8)) == nil)
    }
}
