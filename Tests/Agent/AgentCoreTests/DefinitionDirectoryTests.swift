import Foundation
import MartletTextDecoding
import Testing

@testable import MartletAgentCore

@Suite("Directories of definitions") final class DefinitionDirectoryTests {
    private let root = FileManager.default.temporaryDirectory.appending(path: "\(UUID())").path

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ files: [String: String]) throws {
        for (name, text) in files {
            let path = "\(root)/\(name)"
            try FileManager.default.createDirectory(
                atPath: PathName.directory(of: path), withIntermediateDirectories: true)
            try text.write(toFile: path, atomically: false, encoding: .utf8)
        }
    }

    private func read(_ paths: String..., isExplicit: Bool = true) async -> ParsedFile<
        TemplateDefinition
    > {
        var catalog = DefinitionSet<TemplateDefinition> {
            TemplateFile($0, path: $1).unresolvedContent
        }
        for path in paths {
            let directory = DefinitionDirectory(
                "\(root)/\(path)", extensions: TemplateFile.extensions, isExplicit: isExplicit)
            var files = scans(of: directory).makeAsyncIterator()
            catalog.replace(await files.next() ?? [:], under: path)
        }
        return catalog.content
    }

    @Test(
        "confd's templates are found however conf.d is written, and from its subdirectories",
        arguments: ["conf.d", "conf.d/", "conf.d//.", "./conf.d/app", "conf.d/app/a.toml"])
    func confd(path: String) async throws {
        try write(["conf.d/app/a.toml": "[template]\nsrc = 'a.tmpl'\ndest = '/out'"])
        let content = await read(path)
        #expect(content.items.map(\.source) == [.file("\(root)/templates/a.tmpl")])
        #expect(await read(path, "conf.d/app/").errors.isEmpty, "overlapping directories")
    }

    @Test("only a directory that was named explicitly must exist")
    func missing() async {
        #expect(await read("typo").errors.map(\.file) == ["\(root)/typo"])
        #expect(await read("typo", isExplicit: false).errors.isEmpty)
    }

    @Test("skipped files are reported, except for templates and their output")
    func skipped() async throws {
        try write([
            "t/a.yaml": "template: {source: in.json, destination: out.conf}", "t/in.json": "{{",
            "t/out.conf": "", "t/b.cfg": "", "t/old/c.hcl": "", "t/d.ctmpl": "", "t/.e": "",
        ])
        try FileManager.default.createSymbolicLink(
            atPath: "\(root)/t/link.hcl", withDestinationPath: "gone")
        let content = await read("t", isExplicit: false)
        #expect(content.items.count == 1 && content.errors.isEmpty, "\(content.errors)")
        #expect(
            content.warnings.map(\.file) == ["b.cfg", "link.hcl", "old"].map { "\(root)/t/\($0)" })
    }

    @Test("consul-template's defaults apply to the other files of their directory")
    func defaults() async throws {
        try write([
            "t/config.hcl": #"wait { min = "2s" } default_delimiters { left = "[[" right = "]]" }"#,
            "t/sub/a.hcl": #"template { contents = "" destination = "/a" }"#,
            "t/sub/b.hcl":
                #"template { contents = "" destination = "/b" wait { enabled = false } }"#,
            "u/c.hcl": #"template { contents = "" destination = "/c" }"#,
        ])
        let content = await read("t", "u")
        #expect(content.errors.isEmpty && content.items.map(\.left) == ["[[", "[[", ""])
        #expect(content.items.map(\.longestWait) == [.seconds(8), .zero, .zero])
    }

    @Test("the definition cache is private and stores arbitrary bytes")
    func cache() throws {
        try write(["other": ""])
        let contents: [ExactText: [UInt8]] = ["/agents/a b": [0, 10, 255], "empty": []]
        try DefinitionCache(path: "\(root)/cache").write(contents)
        #expect(DefinitionCache(path: "\(root)/cache").read() == contents)
        let attributes = try FileManager.default.attributesOfItem(atPath: "\(root)/cache")
        #expect((attributes[.posixPermissions] as? NSNumber)?.intValue == 0o600)
    }

    @Test(
        "a .tmpl file gets the dialect of its definition's tool, unless it only parses in the other",
        arguments: [
            ("a.hcl", #"{{split "," "a"}}"#, false), ("a.json", #"{{split "," "a"}}"#, false),
            ("a.yaml", #"{{split "," "a"}}"#, true), ("a.hcl", #"{{getv "/a"}}"#, true),
            ("a.yaml", #"{{key "a"}}"#, false),
        ])
    func dialects(name: String, template: String, isConfd: Bool) async throws {
        try write([
            name: #"{"template": {"source": "a.tmpl", "destination": "/a"}}"#, "a.tmpl": template,
        ])
        let definition = try #require(await read(name).items.first)
        #expect((LoadedTemplate(definition).effectiveDefinition.dialect == .confd) == isConfd)
    }

    @Test("sandbox_path confines the file function")
    func sandbox() throws {
        try write(["box/in": "a", "boxed": "b"])
        var definition = TemplateDefinition(.text(""), destination: "/a")
        definition.sandbox = "\(root)/box"
        let view = TemplateView(
            definition, KeyCache(), nil, HostAddresses(), on: .init(node: "n", address: "::1"))
        let isRead = ["box/in", "boxed", "box/../boxed"].map { name in
            if case .known = view.file("\(root)/\(name)") { true } else { false }
        }
        #expect(isRead == [true, false, false])
    }
}
