import Foundation
import KVDiscovery
import Logging
import Testing

@testable import MartletAgentCore

@Suite("Service calls that find no instance") struct GuardedCallTests {
    private typealias Instance = (port: Int, tag: String, status: ServiceInstance.Status)

    private var state = EmptyServiceGuard()
    private var policy: EmptyServiceGuard.Policy = .eachCall

    /// The instances that the call lists, and then what the status reports as kept.
    private mutating func render(_ query: String, _ instances: Instance...) -> String {
        let all: [ServiceInstance] = instances.map { port, tag, status in
            var instance = ServiceInstance(service: "web", id: "\(port)", host: "h", port: port)
            instance.tags = [tag]
            instance.status = status
            return instance
        }
        let text: String = #"{{range service "\#(query)"}}{{.Port}}:{{.Status}} {{end}}"#
        let definition = TemplateDefinition(.text(text), destination: "out")
        let (view, outcome) = state.render(
            LoadedTemplate(definition), policy, TemplateCatalog(current: InstanceCatalog(all)),
            isAfterOutage: false
        ) {
            TemplateView(
                definition, KeyCache(), $0, HostAddresses(), on: .init(node: "n", address: "h"))
        }
        guard case .complete(let bytes, _) = outcome else { return "incomplete" }
        return String(decoding: bytes, as: UTF8.self) + "\(state.record(view))"
    }

    @Test(
        "only an explicit allow_empty: false guards a tag",
        arguments: [(.eachCall, #"1:passing ["blue.web"]"#), (.afterOutage, "[]")]
            as [(EmptyServiceGuard.Policy, String)])
    mutating func tag(policy: EmptyServiceGuard.Policy, expected: String) {
        self.policy = policy
        #expect(render("blue.web", (1, "blue", .passing), (2, "green", .passing)) == "1:passing []")
        #expect(render("blue.web", (1, "blue", .critical), (2, "green", .passing)) == expected)
        #expect(render("Blue.Web", (2, "green", .passing)) == expected)
        #expect(render("blue.web", (3, "blue", .passing)) == "3:passing []")
    }

    @Test("a switch to another tag takes effect, and a switch back finds nothing from before")
    mutating func switchByKey() {
        _ = render("blue.web", (1, "blue", .passing), (2, "green", .passing))
        #expect(render("green.web", (2, "green", .passing)) == "2:passing []")
        #expect(render("blue.web", (2, "green", .passing)) == "[]")
    }

    @Test("a tag can move to another instance in two steps")
    mutating func movedTag() {
        _ = render("live.web", (1, "live", .passing), (2, "idle", .passing))
        #expect(
            render("live.web", (1, "idle", .passing), (2, "idle", .passing))
                == #"1:passing ["live.web"]"#)
        #expect(render("live.web", (1, "idle", .passing), (2, "live", .passing)) == "2:passing []")
    }

    @Test("a call for any state shows the true ones")
    mutating func anyState() {
        _ = render("web|any", (1, "", .passing))
        #expect(render("web|any", (1, "", .critical)) == "1:critical []")
        #expect(render("web|any") == #"1:critical ["web"]"#)
    }

    @Test("a file without earlier instances is not reported as keeping them")
    mutating func nothingKept() {
        #expect(render("blue.web", (2, "green", .passing)) == "[]")
        #expect(render("blue.web", (2, "green", .critical)) == "[]")
    }

    @Test("an instance that has recovered leaves a list of the critical ones")
    mutating func recovery() {
        #expect(render("web|critical", (1, "", .critical)) == "1:critical []")
        #expect(render("web|critical", (1, "", .passing)) == "[]")
    }

    @Test("the results outlast a restart, in a file that earlier releases can read")
    mutating func restart() async throws {
        let directory: URL = FileManager.default.temporaryDirectory.appending(path: "\(UUID())")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        _ = render("blue.web", (1, "blue", .passing), (2, "green", .passing))
        _ = render("blue.web", (2, "green", .passing))
        let files = GuardedInstanceFiles(directory: directory.path, log: Logger(label: "test"))
        files.save(state, of: "out")
        await files.flush()
        state = files.load("out")
        #expect(render("blue.web", (2, "green", .passing)) == #"1:passing ["blue.web"]"#)
        let name: String = try #require(
            try FileManager.default.contentsOfDirectory(atPath: directory.path).first)
        #expect(InstanceCache(path: "\(directory.path)/\(name)").read()?.map(\.port) == [2])
    }
}
