import MartletManualSupport
import MartletProcessSupport
import Testing

/// CONTRIBUTING.md describes the markers.
@Suite("The manual's code blocks")
struct ManualExampleTests {
    @Test("every code block runs, is output, or states why it does not run")
    func markers() throws {
        for page in try MarkdownPage.all() {
            for block in page.blocks {
                let place = "\(page.path):\(block.line)"
                switch block.marker {
                case .example(let scenario, _):
                    #expect(Scenario(rawValue: scenario) != nil, "\(place): unknown scenario")
                case .notRun: break
                case nil:
                    let isCompiled =
                        block.language == "swift" && page.path == "docs/guides/client.md"
                    #expect(isCompiled || block.language == "text", "\(place) needs a marker")
                }
            }
        }
    }
}

@Suite("The manual's examples for applications", .serialized)
struct ManualApplicationExampleTests {
    @Test func configuration() throws { try check(.configuration) }
    @Test(.needs(.python3)) func reload() throws { try check(.reload) }
    @Test(.needs(.git, .openssl)) func pipeline() throws { try check(.pipeline) }
    @Test func leases() throws { try check(.leases) }
    @Test(.needs(.curl)) func gateway() throws { try check(.gateway) }
    @Test(.needs(.curl, .dig, .nginx, .python3)) func agent() throws { try check(.agent) }
    @Test(.needs(.curl, .dig)) func services() throws { try check(.services) }
    @Test(.needs(.curl)) func consul() throws { try check(.consul) }
}

@Suite("The manual's examples for operators", .serialized)
struct ManualOperatorExampleTests {
    @Test func deployment() throws { try check(.deployment) }
    @Test(.needs(.curl)) func sites() throws { try check(.sites) }
    @Test(.needs(.age)) func secrets() throws { try check(.secrets) }
    @Test func recovery() throws { try check(.recovery) }
    @Test(.needs(.curl, .openssl, .prometheus)) func security() throws { try check(.security) }
    @Test(.needs(.curl, .prometheus, .python3)) func monitoring() throws { try check(.monitoring) }
    @Test(.needs(.etcdctl, .xz)) func migration() throws { try check(.migration) }
}
