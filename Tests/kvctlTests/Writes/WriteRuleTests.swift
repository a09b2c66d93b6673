import ArgumentParser
import Foundation
import KVClient
import MartletChanges
import MartletClientCommand
import Synchronization
import Testing

@testable import kvctl

/// Crosses every rule for writes with every command that writes. `webui/write_rules.py` runs the same
/// files for the web UI.
@Suite("The rules for writes")
struct WriteRuleTests {
    /// These have no plan, but select keys by the same rules.
    private static let selectingCommands = ["role grant-permission", "history purge", "export"]

    private static func writingCommands(of command: any ParsableCommand.Type) -> [String] {
        command.configuration.subcommands.flatMap { subcommand in
            (subcommand is any WritingCommand.Type ? [subcommand._commandName] : [])
                + writingCommands(of: subcommand).map { "\(subcommand._commandName) \($0)" }
        }
    }

    @Test(
        "each rule checks every command, or says why it does not apply",
        arguments: RuleTable.all.map(\.name))
    func coverage(name: String) throws {
        let table = try #require(RuleTable.all.first { $0.name == name })
        let commands = Self.writingCommands(of: KVCtl.self) + Self.selectingCommands
        var checked = commands.filter { command in
            table.cases.contains { Bench.command(of: $0.line).hasPrefix(command + " ") }
        }
        if table.cases.contains(where: \.isForWebUI) { checked.append("web UI") }
        #expect((checked + table.exempt).sorted() == (commands + ["web UI"]).sorted())
    }

    @Test("a command has the listed outcomes", arguments: RuleTable.all.flatMap(\.cases))
    func outcomes(of example: WriteCase) async throws {
        var bench = try Bench()
        defer { try? FileManager.default.removeItem(at: bench.directory) }
        for line in example.setup { try await bench.prepare(line) }
        let before = await bench.store.revision
        let (output, isRefused) = try await bench.run(example.line)
        let revisions = await bench.store.revision - before
        let expectsRefusal = example.outcomes.contains { $0.hasPrefix("refused") }
        #expect(isRefused == expectsRefusal, "\(output)")
        if isRefused { #expect(revisions == 0, "\(output)") }
        for outcome in example.outcomes {
            let verb = outcome.prefix { $0 != " " }
            let text = bench.expanded(String(outcome.dropFirst(verb.count + 1)))
            switch verb {
            case "ok": break
            case "refused", "says": #expect(output.contains(text), "\(output)")
            case "hides": #expect(!output.contains(text), "\(output)")
            case "revisions": #expect("\(revisions)" == text, "\(output)")
            case "batches": #expect(revisions > 1, "\(output)")
            case "reason":
                #expect(try await bench.store.changeNote(at: before + revisions)?.reason == text)
            case "expire": try await bench.store.expireLeases()
            case "leases": #expect("\(await bench.store.leaseCount)" == text)
            case "no": #expect(try await bench.value(of: text) == nil, "\(output)")
            default:
                let (_, key, value) = try #require(outcome.wholeMatch(of: /(\S+?)=(.*)/)).output
                #expect(try await bench.value(of: String(key)) == String(value), "\(output)")
            }
        }
    }
}

/// A store, a directory and a user, for the commands of one case.
private struct Bench {
    let store = InProcessStore()
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent(
        "writes-\(UUID())")
    /// The revision after each `given` line.
    private var revisions: [Int64] = []

    init() throws {
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    }

    /// A line without the answer before it.
    static func command(of line: String) -> String {
        String(line.trimmingPrefix("yes ").trimmingPrefix("no ")) + " "
    }

    func value(of key: String) async throws -> String? {
        try await store.range(.keys(.key(Array(key.utf8)))).kvs.first.map {
            String(decoding: $0.value, as: UTF8.self)
        }
    }

    func expanded(_ text: String) -> String {
        text.replacing(/@(\d)/) { "\(revisions[Int($0.output.1)! - 1])" }
            .replacing("./", with: directory.path + "/")
    }

    mutating func prepare(_ line: String) async throws {
        let words = WriteCase.words(of: line)
        if words[0] == "files" { return try write(Array(words.dropFirst(2)), into: words[1]) }
        if words[1] == "expire" {
            try await store.expireLeases()
        } else {
            let (output, isRefused) = try await run(String(line.trimmingPrefix("given ")))
            try #require(!isRefused, "\(line): \(output)")
        }
        revisions.append(await store.revision)
    }

    private func write(_ files: [String], into name: String) throws {
        for file in files {
            let (_, stem, count, content) = try #require(
                file.wholeMatch(of: /([^*=]+)(?:\*(\d+))?=(.*)/)
            ).output
            for path in count.map({ (1...Int($0)!).map { "\(stem)\($0)" } }) ?? [String(stem)] {
                let url = directory.appendingPathComponent("\(name)/\(path)")
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data(content.replacing("\\n", with: "\n").utf8).write(to: url)
            }
        }
    }

    /// Returns all that the command has printed, with its error.
    func run(_ line: String) async throws -> (output: String, isRefused: Bool) {
        let parts = expanded(Self.command(of: line)).dropLast().components(separatedBy: " <<<")
        let typed = WriteCase.words(of: parts[0])
        let file = directory.appendingPathComponent("input")
        let text = parts.dropFirst().joined().trimmingPrefix(" ").replacing("\\n", with: "\n")
        try Data(text.utf8).write(to: file)
        let input = try FileHandle(forReadingFrom: file)
        defer { try? input.close() }
        let answer = line.hasPrefix("yes ") ? true : line.hasPrefix("no ") ? false : nil
        let console = RecordingConsole(
            input: input.fileDescriptor, text: String(text), answer: answer)
        do {
            try await run(typed, console)
            return (console.transcript, false)
        } catch {
            let failure = Entry.failure(for: error, of: typed)
            return (console.transcript + failure.text, true)
        }
    }

    private func run(_ typed: [String], _ console: RecordingConsole) async throws {
        let session = ChangeSession(store, console)
        switch try Entry.parse(typed) {
        case let command as any WritingCommand:
            // Nothing connects with this client.
            let client = KVClient(
                KVClientConfiguration(endpoints: try Endpoint.list("127.0.0.1:1")))
            try await command.run(
                in: WriteContext(
                    session: session, console: console, client: client, globals: command.globals))
        case let grant as RoleCommand.GrantPermission: _ = try await grant.check(session)
        case let purge as HistoryCommand.Purge: try await purge.check(session)
        case let export as ExportCommand: try await export.check(session)
        case let get as GetCommand: try get.read.range.checkIsRangeMeant()
        case let watch as WatchCommand: try watch.range.checkIsRangeMeant()
        // Of the other commands, only the arguments are checked.
        default: break
        }
    }
}

private final class RecordingConsole: CommandConsole {
    let input: Int32
    /// What the user leaves in the editor.
    private let text: String
    /// Nil without a terminal.
    private let answer: Bool?
    private let printed = Mutex("")

    init(input: Int32, text: String, answer: Bool?) {
        self.input = input
        self.text = text
        self.answer = answer
    }

    var transcript: String { printed.withLock { $0 } }
    var canAsk: Bool { answer != nil }

    func ask(_ question: String, byDefault: Bool) -> Bool {
        note(question)
        return answer == true
    }

    func note(_ text: String) { printed.withLock { $0 += text + "\n" } }
    func write(_ output: [UInt8]) { note(String(decoding: output, as: UTF8.self)) }
    func edit(_ file: String) throws { try Data(text.utf8).write(to: URL(fileURLWithPath: file)) }
    func progress(_ text: String?) {}
    func suggestion(_ command: String) -> String { command }
    func describe(_ note: Etcd.ChangeNote) -> String { note.reason }
}
