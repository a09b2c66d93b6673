import ArgumentParser
import MartletClientCommand
import Testing

@testable import kvctl

@Suite("Usage errors")
struct UsageErrorTests {
    private func failure(_ line: String) throws -> CommandFailure {
        let arguments = line.split(separator: " ").map(String.init)
        let error = try #require(throws: (any Error).self) { try KVCtl.parseAsRoot(arguments) }
        return .usage(error, of: KVCtl.self, arguments: arguments)
    }

    @Test(
        "an unknown command is reported with the closest one, and the help of its parent",
        arguments: [
            ("histroy key", #"unknown command "histroy"; did you mean "history"?"#, "kvctl"),
            ("delete key", #"unknown command "delete"; did you mean "del"?"#, "kvctl"),
            ("member lst", #"unknown command "lst"; did you mean "list"?"#, "kvctl member"),
            ("rm key", #"unknown command "rm"; did you mean "del"?"#, "kvctl"),
            ("set key 1", #"unknown command "set"; did you mean "put"?"#, "kvctl"),
            ("lease ttl 1", #"unknown command "ttl"; did you mean "timetolive"?"#, "kvctl lease"),
            ("lease renew", #"unknown command "renew"; did you mean "keep-alive"?"#, "kvctl lease"),
            ("status", #"unknown command "status"; did you mean "endpoint status"?"#, "kvctl"),
            ("ttl a", #"unknown command "ttl"; did you mean "lease timetolive"?"#, "kvctl"),
            ("log", #"unknown command "log"; did you mean "history"?"#, "kvctl"),
            ("lease create", #"unknown command "create"; did you mean "grant"?"#, "kvctl lease"),
            ("rules undo", #"unknown command "undo"; did you mean "kvctl undo"?"#, "kvctl rules"),
            ("rules ttl", #"unknown command "ttl""#, "kvctl rules"),
            ("xy", #"unknown command "xy""#, "kvctl"),
            ("frobnicate", #"unknown command "frobnicate""#, "kvctl"),
        ])
    func unknownCommand(line: String, cause: String, command: String) throws {
        let expected = [cause, "Run '\(command) --help' for usage."]
        #expect(try failure(line) == CommandFailure(lines: expected, status: 2))
    }

    @Test(
        "an unknown option is misplaced, a value, or misspelled",
        arguments: [
            ("lease grant --ttl 5", "it can follow kvctl lease run"),
            (
                "rollout list --app a",
                "it can follow kvctl rollout status, kvctl rollout promote, kvctl rollout retry"
            ),
            ("put a -5", "put -- before it, after all options"),
            ("get a -o json", "use -w json"),
            ("get a --output=json", "use -w json"),
            ("member list --json", "use -w json"),
            ("get a --prefx", "did you mean '--prefix'?"),
        ])
    func unknownOption(line: String, advice: String) throws {
        #expect(try failure(line).lines[0].hasSuffix(advice))
    }

    @Test("a parser error starts in lower case and has no usage summary")
    func parserError() throws {
        let lines = try failure("lease grant soon").lines
        #expect(lines.first?.hasPrefix("the value 'soon' is invalid") == true, "\(lines)")
        #expect(lines.last == "Run 'kvctl lease grant --help' for usage.")
        #expect(!lines.contains { $0.hasPrefix("Usage:") })
    }

    @Test("a newline in an argument stays within the line of the cause")
    func newline() throws {
        let lines = try failure("get a --pre\nHelp:fix").lines
        #expect(lines.count == 2 && lines[0].contains("'--pre\nHelp:fix'"), "\(lines)")
    }

    @Test(
        "a TTL is a number of seconds or a duration, rounded up",
        arguments: [
            ("10", 10), ("10s", 10), ("1m30s", 90), ("1500ms", 2), ("soon", nil), ("", nil),
        ] as [(String, Int64?)])
    func ttl(text: String, seconds: Int64?) {
        #expect(LeaseTTL(argument: text)?.seconds == seconds)
    }
}
