import MartletFilePlanning
import Testing

@Suite("The order of the agent's commands") struct CommandOrderTests {
    /// Finishes every step at once, except for commands and the installation of the file `slow`.
    private struct Agent {
        private var planner = FilePlanner()
        private(set) var disk: [String: FileContents] = [:]
        private var value: UInt8 = 0
        private var now = ContinuousClock.now
        private var groups: [String: FileGroup] = [:]

        var running: Set<String> { Set(groups.keys) }

        /// - Parameter templates: the paths and their commands, in the order of the definitions.
        init(_ templates: KeyValuePairs<String, String?>, areDue: Bool = false) {
            planner.setOrder(templates.map(\.key))
            for (path, command) in templates {
                var record = FileRecord(template: path, command: command)
                record.isLoaded = !areDue
                disk[path] = .bytes([0])
                planner.adopt(
                    path, FileSettings(template: path, command: command, check: nil),
                    onDisk: .bytes([0]), record: record)
            }
            advance()
        }

        mutating func change(_ paths: String..., revisions: Set<Int64> = []) {
            value += 1
            let files = paths.map { ($0, RenderedFile([value], revisions: revisions)) }
            planner.render(Dictionary(uniqueKeysWithValues: files), at: now)
            advance()
        }

        /// Returns the commands that run afterwards.
        mutating func end(_ command: String, _ result: FileStep.Result = .succeeded) -> Set<String>
        {
            guard let group = groups.removeValue(forKey: command) else { return ["not running"] }
            planner.finish(group, result, at: now)
            advance()
            return running
        }

        mutating func wait(seconds: Int) {
            now += .seconds(seconds)
            advance()
        }

        private mutating func advance() {
            while case let steps = planner.next(at: now).steps, !steps.isEmpty {
                for (group, step) in steps {
                    var result = FileStep.Result.succeeded
                    switch step {
                    case .run(let command):
                        groups[command] = group
                        continue
                    case .install("slow", _):
                        groups["installation"] = group
                        continue
                    case .read(let path): result = .read(disk[path] ?? .missing)
                    case .install(let path, let contents): disk[path] = .bytes(contents)
                    case .restore(let path, let contents): disk[path] = contents
                    case .check: break
                    }
                    planner.finish(group, result, at: now)
                }
            }
        }
    }

    @Test("a command takes the place of its first changed template, as in consul-template")
    func position() {
        var agent = Agent(["main": "load", "key": "x-join", "cert": "load"])
        agent.change("key", "cert")
        #expect(agent.running == ["x-join"])
        #expect(agent.end("x-join") == ["load"])
        #expect(agent.end("load").isEmpty)
        agent.change("main", "key", "cert")
        #expect(agent.running == ["load"])
        #expect(agent.end("load") == ["x-join"])
    }

    @Test("the second command of a pass follows the first, which was busy with an earlier pass")
    func overlappingPasses() {
        var agent = Agent(["key": "x-join", "cert": "load"])
        agent.change("key")
        agent.change("key", "cert")
        #expect(agent.running == ["x-join"])
        #expect(agent.end("x-join") == ["x-join"])
        #expect(agent.end("x-join") == ["load"])
    }

    @Test("a command waits for the file of a later one that is busy")
    func busyLoader() {
        var agent = Agent(["key": "x-join", "cert": "load", "list": "load"])
        agent.change("list")
        agent.change("key", "cert")
        #expect(agent.running == ["load"])
        #expect(agent.end("load") == ["x-join"])
        #expect(agent.disk["cert"] == agent.disk["key"])
        #expect(agent.end("x-join") == ["load"])
    }

    @Test("a command waits for the file of a later one that keeps to the start limit")
    func pausingLoader() {
        var agent = Agent(["key": "x-join", "cert": "load", "list": "load"])
        agent.change("list")
        #expect(agent.end("load") == [])
        agent.change("list")
        #expect(agent.end("load", .failed("exit code 1")) == ["load"])
        #expect(agent.end("load").isEmpty)
        agent.change("key", "cert")
        #expect(agent.running.isEmpty)
        agent.wait(seconds: 10)
        for _ in 0..<2 where agent.running == ["load"] { _ = agent.end("load") }
        #expect(agent.running == ["x-join"] && agent.disk["cert"] == agent.disk["key"])
    }

    @Test("two commands that wait for each other end in the right order")
    func cycle() {
        var agent = Agent(["key": "x-join", "cert": "load"])
        agent.change("key")
        agent.change("key", "cert")
        agent.change("key", "cert")
        #expect(agent.end("x-join") == ["load"])
        #expect(agent.end("load") == ["x-join"])
        #expect(agent.disk["cert"] == agent.disk["key"])
        #expect(agent.end("x-join") == ["load"])
        #expect(agent.end("load").isEmpty)
    }

    @Test("a command waits for the other files of its pass", arguments: ["other", nil])
    func slowFile(command: String?) {
        var agent = Agent(["main": "load", "slow": command])
        agent.change("main", "slow")
        #expect(agent.running == ["installation"])
        #expect(agent.end("installation") == ["load"])
    }

    @Test("a command waits for a file without a command that was rendered before")
    func earlierFile() {
        var agent = Agent(["main": "load", "slow": nil])
        agent.change("slow")
        agent.change("main")
        #expect(agent.running == ["installation"])
        #expect(agent.end("installation") == ["load"])
    }

    @Test("a file without a command that changes again during the command does not repeat it")
    func busyList() {
        var agent = Agent(["main": "load", "list": nil])
        agent.change("main", "list")
        agent.change("list")
        #expect(agent.end("load").isEmpty)
        #expect(agent.disk["list"] == .bytes([2]))
    }

    @Test("a command that has failed for a file without a command is retried")
    func failureForOtherFile() {
        var agent = Agent(["main": "load", "list": nil])
        agent.change("main", revisions: [7])
        agent.change("list", revisions: [7])
        #expect(agent.end("load") == ["load"])
        #expect(agent.end("load", .failed("start limit")) == ["load"])
        #expect(agent.end("load", .failed("start limit")).isEmpty)
        agent.change("list")
        agent.wait(seconds: 10)
        #expect(agent.running == ["load"])
        #expect(agent.end("load").isEmpty)
    }

    @Test("commands that were due at a kill keep their order")
    func afterKill() {
        var agent = Agent(["key": "x-join", "cert": "load"], areDue: true)
        #expect(agent.running == ["x-join"])
        #expect(agent.end("x-join") == ["load"])
    }

    @Test("a command does not wait for that of another pass")
    func separatePasses() {
        var agent = Agent(["a": "slow", "b": "quick"])
        agent.change("a")
        agent.change("b")
        #expect(agent.running == ["slow", "quick"])
    }

    @Test("the later commands of a pass run once more after a retry", arguments: [false, true])
    func retry(isLoaderBusy: Bool) {
        var agent = Agent(["first": "early", "key": "x-join", "cert": "load", "other": "other"])
        agent.change("first", "key", "cert")
        #expect(agent.end("early") == ["x-join"])
        #expect(agent.end("x-join", .failed("exit code 1")) == ["x-join", "load"])
        #expect(agent.end("x-join") == ["load"])
        if !isLoaderBusy { #expect(agent.end("load").isEmpty) }
        agent.change("other")
        _ = agent.end("other")
        agent.wait(seconds: 10)
        #expect(agent.end("x-join") == ["load"])
        if isLoaderBusy { #expect(agent.end("load") == ["load"]) }
        #expect(agent.end("load").isEmpty)
        agent.wait(seconds: 600)
        #expect(agent.running.isEmpty)
    }

    @Test("they also run once more if the failed command gets corrected contents")
    func correction() {
        var agent = Agent(["key": "x-join", "cert": "load"])
        agent.change("key", "cert")
        _ = agent.end("x-join", .failed("exit code 1"))
        _ = agent.end("x-join")
        #expect(agent.end("load").isEmpty)
        agent.change("key")
        #expect(agent.end("x-join") == ["load"])
        #expect(agent.end("load").isEmpty)
        agent.wait(seconds: 60)
        agent.change("key")
        #expect(agent.end("x-join").isEmpty)
    }

    @Test("a command that keeps failing repeats no other")
    func lastingFailure() {
        var agent = Agent(["a": "failing", "b": "working"])
        agent.change("a", "b")
        _ = agent.end("failing", .failed("exit code 1"))
        _ = agent.end("working")
        for _ in 0..<4 {
            #expect(agent.end("failing").isEmpty)
            agent.wait(seconds: 60)
            #expect(agent.end("failing", .failed("exit code 1")) == ["failing"])
        }
    }

    @Test("a slow command delays its own pass, and no later change of another service")
    func slowCommand() {
        var agent = Agent(["a": "hung", "b": "second", "c": "third"])
        agent.change("a", "b", "c")
        agent.change("c")
        #expect(agent.running == ["hung"])
        agent.wait(seconds: 10)
        #expect(agent.running == ["hung", "third"])
        #expect(agent.end("third") == ["hung", "third"])
        #expect(agent.end("third") == ["hung"])
        #expect(agent.end("hung") == ["second"])
        #expect(agent.end("second") == ["third"])
        #expect(agent.end("third").isEmpty)
    }

    @Test("a failing command holds back no other")
    func failure() {
        var agent = Agent(["a": "failing", "b": "working"])
        agent.change("a", "b")
        #expect(agent.end("failing", .failed("timeout")) == ["failing", "working"])
        #expect(agent.end("working") == ["failing"])
        #expect(agent.end("failing", .failed("timeout")).isEmpty)
        agent.change("a", "b")
        #expect(agent.running == ["failing", "working"])
    }
}
