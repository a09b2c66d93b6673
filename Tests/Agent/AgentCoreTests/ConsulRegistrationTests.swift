import Foundation
import Logging
import MartletConfigDocuments
import NIOCore
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("Registrations and filters of the Consul API")
struct ConsulRegistrationTests {
    @Test("a service that stays critical is permanently deregistered, unless a file defines it")
    func removal() async throws {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("\(UUID())")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        var settings = AgentSettings(machine: machine, stateDirectory: directory.path)
        settings.consul = ConsulAccess()
        let log = Logger(label: "test")
        let runner = CheckRunner(on: MultiThreadedEventLoopGroup.singleton)
        let monitor = HealthMonitor(machine, runner, log: log) { _, _ in }
        let services = LocalServices(monitor, settings, log: log)
        let check = #""Check":{"TTL":"1h","DeregisterCriticalServiceAfter":"10m"}"#
        var file = try FileObject(
            DocumentNode.definitions(Array(#"{"Name":"db",\#(check)}"#.utf8)), "a service")
        await services.define([try ServiceDefinition(&file, defaultID: "n1")], .complete)
        let (web, checks) = try RegistrationBody.service(
            Array(#"{"Name":"web",\#(check)}"#.utf8), node: "n1")
        try await services.change { (registrations, _) throws(ConsulError) in
            try registrations.register(web, checks: checks, replacesChecks: false)
        }
        await services.reap(at: .now + .seconds(601))
        for id in ["service:db", "service:web"] {
            #expect(await monitor.report(CheckResult(.critical, ""), check: id) == .accepted)
        }
        await services.reap(at: .now)
        #expect(await services.all.map(\.name) == ["db", "web"])
        #expect(await LocalServices(monitor, settings, log: log).all == services.all.suffix(1))
        await services.reap(at: .now + .seconds(601))
        #expect(await services.all.map(\.name) == ["db"])
        #expect(await LocalServices(monitor, settings, log: log).all.isEmpty)
        await monitor.stop()
    }

    @Test("a saved check that is invalid keeps its service critical until it is replaced")
    func invalidSavedCheck() throws {
        var registrations = Registrations()
        try registrations.restore(("service:web", Array(#"{"Name":"web"}"#.utf8)), node: "n1")
        let saved = #"{"HTTP":"http://127.0.0.1:80800","Interval":"1s","ID":"c","ServiceID":"web"}"#
        #expect(throws: ConsulError.self) {
            try registrations.restore(("check:c", Array(saved.utf8)), node: "n1")
        }
        func checks() -> [CheckDefinition] {
            registrations.merged(with: [], nodeChecks: []).flatMap(\.checks)
        }
        #expect(checks().map(\.probe.kind) == [""] && checks().first?.initialStatus == .critical)
        #expect(registrations.records.last?.payload == Array(saved.utf8))
        try registrations.register(
            RegistrationBody.check(Array(saved.replacing("80800", with: "8080").utf8)))
        #expect(checks().map(\.probe.kind) == ["http"])
    }

    @Test("registering over a file's service keeps the file's checks")
    func overFile() throws {
        var file = try FileObject(
            DocumentNode.definitions(Array("{name: db, check: {ttl: 1h}}".utf8)), "")
        let defined = try ServiceDefinition(&file, defaultID: "n1")
        let (db, _) = try RegistrationBody.service(
            Array(#"{"Name":"db","Port":1}"#.utf8), node: "n1")
        var registrations = Registrations()
        try registrations.register(db, checks: [], replacesChecks: true)
        let merged = registrations.merged(with: [defined], nodeChecks: [])
        #expect(merged.map(\.port) == [1] && merged.first?.checks == defined.checks)
    }

    @Test(
        "an invalid or unsupported filter is rejected",
        arguments: [
            "A matches b", "A = b", "A ==", #"A == "b"#, "A == `b", "(A == b", "A == b c",
            "A[b == c",
            "in", String(repeating: "not ", count: 40) + "A == b",
            "A == " + String(repeating: "b", count: 5_000),
        ])
    func refusedFilter(text: String) {
        #expect(throws: FilterError.self) { try FilterParser.parse(text) }
    }

    @Test("a signal ends each wait when it fires, at the deadline, or on cancellation")
    func signal() async {
        let signal = ChangeSignal()
        let patient = Task { await signal.wait(until: .now() + .hours(1)) }
        let cancelled = Task { await signal.wait(until: .now() + .hours(1)) }
        let deadline = NIODeadline.now() + .milliseconds(20)
        await signal.wait(until: deadline)
        #expect(.now() >= deadline && !signal.hasFired)
        cancelled.cancel()
        await cancelled.value
        signal.fire()
        await patient.value
        await signal.wait(until: .distantFuture)
        #expect(!signal.hasWaiters)
    }
}
