import Testing

@testable import MartletAgentCore

/// Times are in milliseconds from the start.
@Suite("The schedule of renderings") struct RenderScheduleTests {
    private let start: ContinuousClock.Instant = .now
    private var schedule = RenderSchedule()

    private func at(_ time: Int) -> ContinuousClock.Instant { start + .milliseconds(time) }

    private mutating func define(_ path: String, wait: ClosedRange<Int> = 0...0, at time: Int = 0) {
        schedule.define(
            path, quietTime: .milliseconds(wait.lowerBound),
            longestWait: .milliseconds(wait.upperBound), at: at(time))
    }

    private mutating func render(at time: Int, isPassOpen: Bool = false) -> [String] {
        let paths: [String] = schedule.takeDue(at: at(time), isPassOpen: isPassOpen)
        for path in paths { schedule.rendered(path) }
        return paths
    }

    @Test("a change that reaches templates at slightly different times is one pass")
    mutating func batch() {
        define("a")
        define("b", at: 15)
        #expect(render(at: 19) == [] && schedule.nextDue == at(20))
        #expect(render(at: 20) == ["a", "b"] && schedule.nextDue == nil)
        schedule.dataChanged(of: "b", at: at(30))
        #expect(render(at: 30) == [] && render(at: 30, isPassOpen: true) == ["b"])
    }

    @Test("wait applies from the second rendering, and constant changes end at its maximum")
    mutating func debounce() {
        define("a", wait: 100...400)
        #expect(render(at: 20) == ["a"])
        var times: [Int] = []
        for time in stride(from: 1_000, through: 2_200, by: 50) {
            if render(at: time) == ["a"] { times.append(time) }
            if time <= 1_900 { schedule.dataChanged(of: "a", at: at(time)) }
        }
        #expect(times == [1_400, 1_800, 2_000])
    }

    @Test("without wait, constant changes delay no rendering beyond the batch window")
    mutating func starvation() {
        define("a")
        for time in 1...19 { schedule.dataChanged(of: "a", at: at(time)) }
        #expect(schedule.nextDue == at(20))
    }

    @Test("a request to render all skips wait, and a removed template is never due")
    mutating func requests() {
        for path in ["a", "b"] { define(path, wait: 100...400) }
        _ = render(at: 20)
        schedule.dataChanged(of: "b", at: at(30))
        schedule.remove("b")
        schedule.dataChanged(of: "b", at: at(35))
        schedule.renderAll(at: at(40))
        #expect(render(at: 40) == ["a"] && schedule.nextDue == nil)
    }

    @Test("a pass waits for the first reads that a template lacks, but not for ever")
    mutating func firstReads() {
        define("a")
        schedule.beginRead(.catalog, at: at(0))
        schedule.beginRead(.prefix([1]), at: at(100))
        #expect(schedule.passEnd(after: at(20)) { _ in true } == at(5_100))
        #expect(schedule.passEnd(after: at(5_100)) { _ in true } == nil)
        schedule.endRead(.prefix([1]))
        #expect(schedule.passEnd(after: at(20)) { _ in true } == at(5_000))
        #expect(schedule.passEnd(after: at(20)) { $0 != .catalog } == at(1_000))
        schedule.rendered("a")
        #expect(schedule.passEnd(after: at(20)) { $0 != .catalog } == nil)
    }
}
