import KVClient
import Testing

@testable import MartletAgentCore

@Suite("The install and reload state machine") struct ReloadGroupTests {
    private let start = ContinuousClock.now
    private let old: [UInt8] = [1]
    private let new: [UInt8] = [2]

    /// Completes the pending installation step with these results.
    private func place(
        _ group: inout ReloadGroup, _ results: [String: ReloadGroup.InstallResult],
        at now: ContinuousClock.Instant
    ) {
        guard case .install(let contents) = group.next(at: now) else {
            Issue.record("no installation is pending")
            return
        }
        group.installed(contents, results, at: now)
    }

    private func group(needsReload: Bool = false) -> ReloadGroup {
        ReloadGroup(hasCommand: true, unfinished: needsReload ? [:] : nil)
    }

    @Test("rendered files are installed, and the reload command runs once for all of them")
    func straight() {
        var group = group()
        #expect(group.next(at: start) == .wait(until: nil))
        group.setDesired(new, at: "a")
        group.setDesired(new, at: "b")
        #expect(group.next(at: start) == .install(["a": new, "b": new]))
        place(&group, ["a": .installed(before: old), "b": .unchanged], at: start)
        #expect(group.next(at: start) == .reload && group.condition(of: "a") == .installed)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .wait(until: nil))
        #expect(group.condition(of: "a") == .upToDate && group.condition(of: "b") == .upToDate)
    }

    @Test("an unchanged file causes no reload")
    func unchanged() {
        var group = group()
        group.setDesired(new, at: "a")
        place(&group, ["a": .unchanged], at: start)
        #expect(group.next(at: start) == .wait(until: nil) && group.condition(of: "a") == .upToDate)
    }

    @Test("an agent that stopped before the reload runs the command after its restart")
    func interrupted() {
        var group = group(needsReload: true)
        group.setDesired(new, at: "a")
        place(&group, ["a": .unchanged], at: start)
        #expect(group.next(at: start) == .reload)
    }

    @Test(
        "retries leave an edited file alone until it is rendered again", arguments: [false, true])
    func edit(isDown: Bool) {
        var group = group()
        group.setDesired(new, at: "a")
        place(&group, ["a": .installed(before: old)], at: start)
        group.reloaded("exit code 1", at: start)
        group.restored(["a"])
        group.reloaded(isDown ? "exit code 1" : nil, at: start)
        group.noteEdit(of: "a")
        let later = start + .seconds(60)
        if isDown {
            #expect(group.next(at: later) == .reload)
            group.reloaded(nil, at: later)
        }
        #expect(group.next(at: later) == .wait(until: nil))
        #expect(group.condition(of: "a") == .failed("exit code 1"))
        group.setDesired(new, at: "a")
        #expect(group.next(at: later) == .install(["a": new]))
    }

    @Test("a failed reload restores the old file, and the new one is retried after a backoff")
    func restoration() {
        var group = group()
        group.setDesired(new, at: "a")
        place(&group, ["a": .installed(before: old)], at: start)
        group.reloaded("exit code 1", at: start)
        #expect(group.condition(of: "a") == .failed("exit code 1"))
        #expect(group.next(at: start) == .restore(["a": old]))
        group.restored(["a"])
        #expect(group.next(at: start) == .reload)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .wait(until: start + .seconds(10)))
        #expect(group.condition(of: "a") == .failed("exit code 1"), "the failure is still reported")
        let later = start + .seconds(10)
        #expect(group.next(at: later) == .install(["a": new]))
        place(&group, ["a": .installed(before: old)], at: later)
        group.reloaded(nil, at: later)
        #expect(group.next(at: later) == .wait(until: nil) && group.condition(of: "a") == .upToDate)
    }

    @Test(
        "a new file stays only if it has passed a check and the old file fails to reload too",
        arguments: [false, true], [false, true])
    func stoppedService(hasCheck: Bool, isDown: Bool) {
        var group: ReloadGroup = self.group()
        group.setDesired(new, at: "a", hasCheck: hasCheck)
        place(&group, ["a": .installed(before: old)], at: start)
        group.reloaded("down", at: start)
        #expect(group.next(at: start) == .restore(["a": old]))
        group.restored(["a"])
        group.reloaded(isDown ? "down" : nil, at: start)
        if hasCheck, isDown { place(&group, ["a": .installed(before: old)], at: start) }
        #expect(group.installedContents(of: "a") == (hasCheck && isDown ? new : old))
        #expect(group.condition(of: "a") == .failed("down"))
        let later: ContinuousClock.Instant = start + .seconds(10)
        #expect(group.next(at: start) == .wait(until: later))

        // Every round tries both files.
        if !(hasCheck && isDown) { place(&group, ["a": .installed(before: old)], at: later) }
        #expect(group.next(at: later) == .reload)
        group.reloaded("down", at: later)
        #expect(group.next(at: later) == .restore(["a": old]))
    }

    @Test("whatever fails or changes, retries keep the start limit and the last values win")
    func randomHistories() {
        for seed: UInt64 in 1...100 {
            var counter: UInt64 = seed << 32
            func draw(_ count: UInt64) -> UInt8 {
                counter += 1
                return UInt8(StableHash.mix(counter) % count)
            }
            var group: ReloadGroup = self.group()
            var disk: [String: [UInt8]] = ["a": old]
            var desired: [String: [UInt8]] = disk
            var running: [String: [UInt8]] = disk
            var runs: [(time: ContinuousClock.Instant, hasFailed: Bool)] = []
            var now: ContinuousClock.Instant = start
            for turn in 0..<140 {
                let isCalm: Bool = turn >= 120
                let step: ReloadGroup.Step = group.next(at: now)
                if group.isBetweenRounds, runs.last?.hasFailed == true,
                    runs.count(where: { now - $0.time < .seconds(10) }) > 3
                {
                    if case .wait = step {} else { Issue.record("seed \(seed): \(step) is early") }
                }
                if !isCalm, draw(4) == 0 {
                    let path: String = draw(2) == 0 ? "a" : "b"
                    let contents: [UInt8] = [draw(3)]
                    desired[path] = contents
                    group.setDesired(contents, at: path, hasCheck: path == "a")
                }
                let fails: Bool = !isCalm && draw(2) == 0
                switch step {
                case .install(let files):
                    var results: [String: ReloadGroup.InstallResult] = [:]
                    for (path, contents) in files {
                        results[path] =
                            fails
                            ? .failed("bad")
                            : .installed(before: disk.updateValue(contents, forKey: path))
                    }
                    group.installed(files, results, at: now)
                case .restore(let files):
                    disk.merge(files) { $1 }
                    group.restored(files.keys)
                case .reload:
                    runs.append((now, fails))
                    if !fails { running = disk }
                    group.reloaded(fails ? "down" : nil, at: now)
                case .wait(let time): now = isCalm ? time ?? now : now + .seconds(2)
                }
                for path in desired.keys where group.condition(of: path) == .upToDate {
                    #expect(running[path] == desired[path], "seed \(seed)")
                }
            }
            #expect(running == desired && group.next(at: now) == .wait(until: nil), "seed \(seed)")
        }
    }

    @Test("without an old file, the reload command is retried until it succeeds")
    func noOldFile() {
        var group = group()
        group.setDesired(new, at: "a")
        place(&group, ["a": .installed(before: nil)], at: start)
        group.reloaded("down", at: start)
        #expect(group.next(at: start) == .wait(until: start + .seconds(1)))
        #expect(group.next(at: start + .seconds(1)) == .reload)
        group.reloaded("down", at: start + .seconds(1))
        #expect(group.next(at: start + .seconds(2)) == .wait(until: start + .seconds(3)))
        group.reloaded(nil, at: start + .seconds(3))
        #expect(group.condition(of: "a") == .upToDate)
    }

    @Test("a failed check does not block other files, and new contents reset its backoff")
    func check() {
        var group = group()
        group.setDesired(new, at: "a")
        group.setDesired(new, at: "b")
        place(&group, ["a": .failed("bad"), "b": .installed(before: nil)], at: start)
        #expect(group.next(at: start) == .reload)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .wait(until: start + .seconds(1)))
        #expect(group.condition(of: "a") == .failed("bad") && group.condition(of: "b") == .upToDate)
        group.setDesired(old, at: "a")
        #expect(group.next(at: start) == .install(["a": old]))
    }

    @Test("a file that is rendered back to its old contents is up to date once they are restored")
    func takenBack() {
        for comesEarly in [false, true] {
            var group = group()
            group.setDesired(old, at: "a")
            place(&group, ["a": .unchanged], at: start)
            group.setDesired(new, at: "a")
            #expect(group.condition(of: "a") == .due)
            place(&group, ["a": .installed(before: old)], at: start)
            group.reloaded("exit code 1", at: start)
            if comesEarly { group.setDesired(old, at: "a") }
            group.restored(["a"])
            group.reloaded(nil, at: start)
            if !comesEarly { group.setDesired(old, at: "a") }
            #expect(group.condition(of: "a") == .upToDate)
            #expect(group.next(at: start) == .wait(until: nil))
            #expect(group.version(of: "a") == 3)
        }
    }

    @Test("a failed check of superseded contents is ignored")
    func outdatedFailure() {
        var group = group()
        group.setDesired(old, at: "a")
        place(&group, ["a": .unchanged], at: start)
        group.setDesired(new, at: "a")
        #expect(group.next(at: start) == .install(["a": new]))
        group.setDesired(old, at: "a")
        group.installed(["a": new], ["a": .failed("bad")], at: start)
        #expect(group.condition(of: "a") == .upToDate)
    }

    @Test("contents rendered during an installation or reload are installed next")
    func meanwhile() {
        var group = group()
        group.setDesired(new, at: "a")
        group.setDesired(old, at: "a")
        group.installed(["a": new], ["a": .installed(before: nil)], at: start)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .install(["a": old]))
        place(&group, ["a": .installed(before: nil)], at: start)
        group.setDesired(new, at: "a")
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .install(["a": new]))
    }
}
