import MartletRollingCore
import Testing

@testable import kvctl

@Suite("The lost instances that a new one replaces")
struct SuccessionTests {
    private let all = [("1", "a"), ("2", "b"), ("3", "c")]

    /// Every instance has a trace, and those in `written` a status of that revision.
    private func state(_ written: [String: Int64], newName: String = "new") -> Application {
        var state = Application()
        for (id, name) in all + [("9", newName)] {
            state.traces[id] = .init(name: name, prefixes: [], lease: Int64(id) ?? 0)
            state.instances[id] = written[id].map { (.init(name: name, state: .ready), $0) }
        }
        return state
    }

    private func replaced(
        _ steps: [[String: Int64]], name: String = "new", every pause: Duration = .seconds(1)
    ) -> [String] {
        var succession = Succession(id: "9", name: name, ttl: .seconds(10))
        return steps.enumerated().map { index, written in
            succession.candidates(in: state(written, newName: name), at: pause * index).map(\.name)
        }.last ?? []
    }

    @Test("a status that expires soon, without another write, was the predecessor's")
    func predecessor() {
        let steps: [[String: Int64]] = [
            ["1": 1, "2": 2, "3": 3, "9": 4], ["2": 2, "3": 3, "9": 4],
        ]
        #expect(replaced(steps) == ["a"])
        #expect(replaced(steps, every: .seconds(26)) == [])
    }

    @Test("an instance that was lost earlier, or has written since, stays on record")
    func others() {
        #expect(replaced([["2": 2, "3": 3, "9": 4]]) == [])
        #expect(
            replaced([
                ["1": 1, "2": 2, "3": 3, "9": 4], ["1": 5, "2": 2, "3": 3, "9": 4],
                ["2": 2, "3": 3, "9": 4],
            ]) == [])
    }

    @Test("a restart fills the vacancy of an orderly exit, and an expired status leaves none")
    func vacancies() {
        func fills(_ steps: Succession.Step...) -> Bool {
            Succession(id: "9", name: "new", ttl: .seconds(10)).fillsVacancy(
                in: [.traceCreated(id: "1")] + steps + [.traceCreated(id: "9")])
        }
        #expect(fills(.traceDeleted(id: "1"), .statusDeleted(id: "1")))
        #expect(!fills(.traceDeleted(id: "1"), .statusDeleted(id: "1"), .traceCreated(id: "2")))
        #expect(!fills(.statusDeleted(id: "1"), .traceDeleted(id: "1")))
        #expect(!fills())
    }

    @Test("after a reboot, an instance without a name replaces one of its host")
    func reboot() {
        var state = Application(revision: 9)
        state.instances["new"] = (.init(name: "a:7", state: .ready), 9)
        for name in ["a:5", "b:5", "a"] {
            state.traces[name] = .init(name: name, prefixes: [], lease: 1)
        }
        var succession = Succession(id: "new", name: "a:7", ttl: .seconds(10))
        #expect(succession.candidates(in: state, at: .zero).map(\.name) == ["a:5"])
    }

    @Test("a namesake that was lost on another host stays lost")
    func otherHost() {
        var state = Application(revision: 9)
        state.instances["new"] = (.init(name: "web", state: .ready), 9)
        for (id, host) in ["new": "a", "old": "a", "far": "b"] {
            state.traces[id] = .init(name: "web", host: host, prefixes: [], lease: 1)
        }
        var succession = Succession(id: "new", name: "web", host: "a", ttl: .seconds(10))
        #expect(succession.candidates(in: state, at: .zero).map(\.host) == ["a"])
        #expect(state.lostInstances.map(\.host) == ["b"])
    }

    @Test("an instance that returns replaces only its namesake")
    func namesake() {
        #expect(replaced([["2": 2, "3": 3, "9": 4], ["3": 3, "9": 4]], name: "a") == ["a"])
    }
}
