import Foundation
import MartletTestSupport
import Testing

/// One command line of a file in `Cases`, whose README explains the format.
struct WriteCase: Sendable, CustomTestStringConvertible {
    let rule: String
    let place: String
    /// The `given` and `files` lines before it.
    let setup: [String]
    let line: String
    let outcomes: [String]
    let isForWebUI: Bool

    var testDescription: String { "\(place): \(line)" }

    /// Splits a line as a shell does, with single quotes only.
    static func words(of line: String) -> [String] {
        line.matches(of: /'([^']*)'|(\S+)/).map { String($0.output.1 ?? $0.output.2 ?? "") }
    }
}

/// The cases of one rule, and the commands to which it does not apply.
struct RuleTable: Sendable {
    static let all: [RuleTable] = {
        let directory = Repository.url("Tests/kvctlTests/Writes/Cases")
        let names = try! FileManager.default.contentsOfDirectory(atPath: directory.path)
        return names.filter { $0.hasSuffix(".txt") }.sorted().map {
            RuleTable(
                $0, try! String(contentsOf: directory.appendingPathComponent($0), encoding: .utf8))
        }
    }()

    let name: String
    private(set) var cases: [WriteCase] = []
    private(set) var exempt: [String] = []

    private init(_ name: String, _ text: String) {
        self.name = name
        var setup: [String] = []
        for (index, line) in text.components(separatedBy: "\n").enumerated() {
            let parts = line.components(separatedBy: " => ")
            if line.hasPrefix("== ") {
                setup = []
            } else if line.hasPrefix("given ") || line.hasPrefix("files ") {
                setup.append(line)
            } else if let match = line.wholeMatch(of: /not for (.+?): \S.*/) {
                exempt += match.output.1.components(separatedBy: ", ")
            } else if parts.count == 2 {
                cases.append(
                    WriteCase(
                        rule: name, place: "\(name):\(index + 1)", setup: setup,
                        line: String(parts[0].trimmingPrefix("web ")),
                        outcomes: parts[1].components(separatedBy: "; "),
                        isForWebUI: line.hasPrefix("web ")))
            } else {
                precondition(
                    line.isEmpty || line.hasPrefix("#"), "\(name):\(index + 1) is malformed")
            }
        }
    }
}
