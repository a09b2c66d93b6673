import MartletFilePlanning
import Testing

@Suite("The order of the agent's commands") struct CommandOrderTests {
    /// Finishes every step at once, except for commands.
    private struct Agent {
        private var planner = FilePlanner()
        private var disk: [String: FileContents] = [:]
        private var value: UInt8 = 0
        private let now = ContinuousClock.now
        private(set) var running: Set<String> = []

        /// - Parameter templates: the paths and their commands, in the order of the definitions.
        init(_ templates: KeyValuePairs<String, String>, areDue: Bool = false) {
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

        mutating func change(_ paths: String...) {
            value += 1
            let files = paths.map { ($0, RenderedFile([value])) }
            planner.render(Dictionary(uniqueKeysWithValues: files), at: now)
            advance()
        }

        /// Returns the commands that run afterwards.
        mutating func end(_ command: String, _ result: FileStep.Result = .succeeded) -> Set<String>
        {
            guard running.remove(command) != nil else { return ["\(command) is not running"] }
            planner.finish(.command(command), result, at: now)
            advance()
            return running
        }

        private mutating func advance() {
            while case let steps = planner.next(at: now).steps, !steps.isEmpty {
                for (group, step) in steps {
                    var result = FileStep.Result.succeeded
                    switch step {
                    case .run(let command):
                        running.insert(command)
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
