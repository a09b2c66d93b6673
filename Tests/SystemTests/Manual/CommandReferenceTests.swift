import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("The generated command references", .needs(.python3))
struct CommandReferenceTests {
    @Test("match the programs' help", arguments: ["kvctl", "kvagent"])
    func current(program: String) throws {
        let result = try run(
            "bash",
            [
                "-o", "pipefail", "-c", #""$0" --experimental-dump-help | python3 "$1" --markdown"#,
                ProcessCluster.program(program).path, Repository.url("Scripts/manual-page.py").path,
            ])
        try #require(result.code == 0, "\(result.errors)")
        let file = Repository.url("docs/reference/\(program).md")
        if ProcessInfo.processInfo.environment["MARTLET_UPDATE_REFERENCE"] != nil {
            try result.output.write(to: file, atomically: true, encoding: .utf8)
        }
        let isCurrent = try String(contentsOf: file, encoding: .utf8) == result.output
        #expect(isCurrent, "to regenerate the page, run this test with MARTLET_UPDATE_REFERENCE=1")
    }
}
