import Foundation
import MartletTestSupport
import Testing

@Suite("The reference of metrics") struct MetricReferenceTests {
    @Test("docs/reference/telemetry.md matches the metric table")
    func page() throws {
        let source = try String(
            contentsOf: Repository.url("Sources/KVServer/Metrics/MetricTable.swift"),
            encoding: .utf8)
        let rows = source.matches(of: /\.(\w+),\s*"(martlet_\w+)",\s*"([^"]+)"\s*\)/).map {
            "| `\($0.2)` | \($0.1) | \($0.3) |\n"
        }
        #expect(rows.count == source.ranges(of: "\"martlet_").count)
        let file = Repository.url("docs/reference/telemetry.md")
        let page = try String(contentsOf: file, encoding: .utf8)
        let header = try #require(page.range(of: "| Metric | Type | Meaning |\n|---|---|---|\n"))
        let expected = String(page[..<header.upperBound]) + rows.joined()
        if ProcessInfo.processInfo.environment["MARTLET_UPDATE_REFERENCE"] != nil {
            try expected.write(to: file, atomically: true, encoding: .utf8)
        } else {
            #expect(page == expected, "to regenerate it, set MARTLET_UPDATE_REFERENCE=1")
        }
    }
}
