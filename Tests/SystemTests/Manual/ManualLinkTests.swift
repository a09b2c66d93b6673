import Foundation
import MartletManualSupport
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("The manual's links")
struct ManualLinkTests {
    /// Whether a path relative to the repository exists, and its anchor if it has one.
    private func resolves(_ target: String) throws -> Bool {
        let parts = target.components(separatedBy: "#")
        guard FileManager.default.fileExists(atPath: Repository.url(parts[0]).path) else {
            return false
        }
        return try parts.count == 1 || MarkdownPage(parts[0]).anchors.contains(parts[1])
    }

    private func brokenLinks(_ page: MarkdownPage) throws -> [String] {
        let directory = page.path.split(separator: "/").dropLast().map { "\($0)/" }.joined()
        return try page.links.filter { link in
            if link.hasPrefix("#") { return !page.anchors.contains(String(link.dropFirst())) }
            return try !link.contains("://") && !resolves(directory + link)
        }
    }

    @Test("relative links and anchors resolve")
    func links() throws {
        for page in try MarkdownPage.all() {
            let broken = try brokenLinks(page)
            #expect(broken == [], "in \(page.path)")
        }
    }

    @Test("a missing file or anchor is detected")
    func detection() throws {
        let text = """
            # A `b`, c
            [1](#a-b-c) [2](#d) [3](gone.md) [4](../README.md#martlet) [5](../README.md#gone)
            """
        let broken = try brokenLinks(MarkdownPage("Tests/page.md", text: text))
        #expect(broken == ["#d", "gone.md", "../README.md#gone"])
    }

    @Test("the index links to every page")
    func contents() throws {
        let pages = try MarkdownPage.files(in: ["docs"]).filter { $0.hasSuffix(".md") }
        let listed = try MarkdownPage("docs/README.md").links.map { "docs/\($0)" }
        #expect(Set(pages).subtracting(listed) == ["docs/README.md"])
    }

    @Test("pages named in sources, messages, scripts and packaging exist")
    func mentions() throws {
        let places = [
            ".ci", "Benchmarks", "CONTRIBUTING.md", "Examples", "Package.swift", "Packaging",
            "Scripts", "Sources", "Tests", "docs", "monitoring",
        ]
        let pattern = #"\bdocs/[A-Za-z0-9/_-]+\.(md|png|svg)(#[a-z0-9-]+)?"#
        let found = try run("grep", ["-rIoE", pattern] + places.map { Repository.url($0).path })
        try #require(found.code == 0, "\(found.errors)")
        let broken = try found.output.split(separator: "\n").filter {
            try !resolves(String($0.split(separator: ":").last ?? $0))
        }
        #expect(broken == [])
    }

    @Test("the dependency table and the copyright file name every package")
    func dependencies() throws {
        let manifest = try String(contentsOf: Repository.url("Package.swift"), encoding: .utf8)
        let packages = manifest.matches(of: #/url: "[^"]+/([\w-]+)"/#).map { $0.1 }
        #expect(!packages.isEmpty)
        for path in ["docs/internals/decisions.md", "Packaging/copyright"] {
            let words = try String(contentsOf: Repository.url(path), encoding: .utf8)
                .split { $0.isWhitespace || $0 == "," }
            let missing = Set(packages).subtracting(words)
            #expect(missing == [], "in \(path)")
        }
    }
}
