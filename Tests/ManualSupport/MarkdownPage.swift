import Foundation
import MartletTestSupport

/// The code blocks, anchors and links of a Markdown file in the repository.
package struct MarkdownPage {
    /// The HTML comment on the line before a code block.
    package enum Marker: Equatable {
        /// `<!-- example: SCENARIO/NAME -->`
        case example(scenario: String, name: String)
        /// `<!-- not run: REASON -->`
        case notRun

        init?(_ line: Substring) {
            guard line.hasPrefix("<!--") else { return nil }
            if let match = line.wholeMatch(of: #/<!-- example: ([\w-]+)/([\w.-]+) -->/#) {
                self = .example(scenario: String(match.1), name: String(match.2))
            } else if line.wholeMatch(of: #/<!-- not run: \S.* -->/#) != nil {
                self = .notRun
            } else {
                return nil
            }
        }
    }

    package struct Block {
        package let line: Int
        let indentation: Int
        package let language: String
        package let marker: Marker?
        package var code = ""
    }

    package let path: String
    package private(set) var blocks: [Block] = []
    package private(set) var anchors: Set<String> = []
    package private(set) var links: [String] = []

    package static func all() throws -> [MarkdownPage] {
        let directories = ["docs", "Benchmarks", "Examples", "Scripts", "Tests"]
        let nested = try files(in: directories).filter { $0.hasSuffix(".md") }
        return try (["README.md", "CONTRIBUTING.md"] + nested).map { try MarkdownPage($0) }
    }

    /// All paths under these directories, relative to the repository.
    package static func files(in directories: [String]) throws -> [String] {
        try directories.flatMap { directory in
            try FileManager.default.subpathsOfDirectory(atPath: Repository.url(directory).path)
                .sorted().map { "\(directory)/\($0)" }
        }
    }

    /// The anchor that GitHub derives from a heading.
    package static func anchor(_ heading: some StringProtocol) -> String {
        heading.lowercased().filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            .replacing(" ", with: "-")
    }

    package init(_ path: String) throws {
        self.init(path, text: try String(contentsOf: Repository.url(path), encoding: .utf8))
    }

    package init(_ path: String, text: String) {
        self.path = path
        var open: Block?
        var previous: Substring = ""
        for (index, line) in text.components(separatedBy: "\n").enumerated() {
            let content = line.drop { $0 == " " }
            defer { previous = content }
            if let block = open, content == "```" {
                blocks.append(block)
                open = nil
            } else if let block = open {
                open?.code += "\(line.dropFirst(block.indentation))\n"
            } else if content.hasPrefix("```") {
                open = Block(
                    line: index + 1, indentation: line.count - content.count,
                    language: String(content.dropFirst(3)), marker: Marker(previous))
            } else if line.hasPrefix("#") {
                anchors.insert(Self.anchor(line.drop { $0 == "#" || $0 == " " }))
            } else {
                links += line.components(separatedBy: "](").dropFirst()
                    .map { String($0.prefix { $0 != ")" }) }
            }
        }
    }
}
