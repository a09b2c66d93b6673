import Dispatch
import KVDiscovery
import Logging
import MartletProcessSupport
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("TCP proxies") struct TCPProxyTests {
    @Test("concurrent connections and the rate of new connections are limited")
    func budget() {
        let start = ContinuousClock.now
        var definition = ProxyDefinition(service: "web", port: 1)
        definition.maxConnections = 3
        var budget = ConnectionBudget(definition, at: start)
        func begin(_ time: Duration = .zero) -> Bool { budget.begin(at: start + time) }
        #expect((0..<5).count { _ in begin() } == 3)
        budget.end()
        #expect((0..<5).count { _ in begin() } == 1)

        definition.maxConnections = 1_000
        definition.maxNewPerSecond = 10
        budget = ConnectionBudget(definition, at: start)
        #expect((0..<50).count { _ in begin() } == 10)
        #expect((0..<50).count { _ in begin(.milliseconds(500)) } == 5)
        #expect((0..<50).count { _ in begin(.seconds(60)) } == 10)
    }

    @Test("proxy definitions are parsed, and invalid ones are reported")
    func file() throws {
        let text =
            "ports:\n- {service: db, listen: 5432, strategy: least-connections, drain: 1s}\n- {port: 1}\n"
        let content = ProxyFile.read(Array(text.utf8))
        let port = try #require(content.items.first)
        #expect(port.host == "127.0.0.1" && port.port == 5_432 && port.drainTime == .seconds(1))
        #expect(port.strategy == .leastConnections)
        #expect(content.errors.map(\.line) == [3])
        let wrong = ProxyFile.read(Array("{service: a, listen: 1, strategy: best}".utf8))
        #expect(wrong.errors.first?.remedy.contains("consistent-hash") == true)
    }

    @Test("a proxy receives instances that arrive while it binds")
    func instancesWhileBinding() async throws {
        let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let gate = DispatchSemaphore(value: 0)
        loops.next().execute { gate.wait() }
        let log = Logger(label: "test")
        let clients = ClientBudget(DescriptorShares(limit: 1_024, openAtStart: 0), log: log)
        let manager = ProxyManager(
            .init(node: "n1", address: "127.0.0.1"), clients, on: loops, log: log)
        let opening = Task { await manager.replace([ProxyDefinition(service: "web", port: 0)]) }
        let deadline = ContinuousClock.now + hangLimit
        while await manager.status.isEmpty, .now < deadline { await Task.yield() }
        let instance = ServiceInstance(service: "web", id: "1", host: "127.0.0.1", port: 1)
        await manager.instancesChanged(ServiceDirectory([instance]), changed: [])
        gate.signal()
        await opening.value
        #expect(await manager.status.map(\.instances) == [1])
        await manager.replace([])
        try await loops.shutdownGracefully()
    }
}
