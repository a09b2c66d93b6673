import MartletClientCommand
import Testing

@testable import kvctl

@Suite("The values that kvctl run refuses to deliver") struct InvalidValuesTests {
    private static let large: String = String(repeating: "1", count: 128 << 10)
    private static let dotted: String = #"{"Log": {"A.B": 1}}"#

    private func command(_ flags: String) throws -> RunCommand {
        try RunCommand.parse(flags.split(separator: " ").map(String.init) + ["--", "--", "true"])
    }

    /// The names of the program's variables, or the error.
    private func outcome(_ flags: String, _ keys: [String: String]) throws -> String {
        let options: RunCommand = try command(flags)
        let prefixes: [PrefixValues] = options.prefixes.map { prefix in
            var values = PrefixValues(prefix: Array(prefix.utf8))
            for (key, value) in keys where key.hasPrefix(prefix) {
                values.values[Array(key.utf8)] = Array(value.utf8)
            }
            return values
        }
        var delivery = Delivery(options)
        do throws(CommandFailure) {
            return try delivery.render(prefixes).variables.keys.sorted().joined(separator: " ")
        } catch {
            return error.text
        }
    }

    @Test(
        "the error's last words are an option that makes the values valid",
        arguments: [
            ("a/ b/", [:], "--optional b/"),
            ("a/", ["a/zero": "\0"], "--exclude /zero"),
            ("a/", ["a/d/list": large], "--exclude /d/list"),
            ("a/ --expand", ["a/x.yml": "list: \(large)"], "--exclude /x.yml"),
            ("a/", ["a/d-b": "1", "a/d/b": "2"], "--exclude /d/b"),
            ("a/ --dir d", ["a/path": "/api"], "--exclude /path"),
            ("a/ --env e --no-variables", ["a/ld/preload": "x"], "--exclude /ld/preload"),
            ("a/ --dir d --no-variables", ["a/.git/config": ""], "--exclude /.git/config"),
            (
                "a/ --expand --env e --no-variables", ["a/appsettings.json": dotted],
                "--exclude /appsettings.json"
            ),
        ] as [(String, [String: String], String)])
    func refusals(flags: String, keys: [String: String], remedy: String) throws {
        let all: [String: String] = keys.merging(["a/v": "1"]) { $1 }
        #expect(try outcome(flags, all).hasSuffix(remedy))
        #expect(try !outcome("\(flags) \(remedy)", all).contains("--"))
    }

    @Test(
        "values are valid if each key reaches the program, is overridden or is excluded",
        arguments: [
            ("a/ --dir d", ["a/list": large, "a/zero": "\0"], "V"),
            ("a/ --dir d --signal HUP", ["a/path": "/api"], ""),
            ("a/ b/", ["a/x": large, "a/y": "\0", "b/x": "1", "b/y": "1"], "V X Y"),
            ("a/ --exclude /path", ["a/path": "1", "a/db/path": "1"], "DB_PATH V"),
            ("a/ --exclude *.pem --exclude a/x", ["a/t/ca.pem": large, "a/a/x": "1"], "V"),
            ("a/ --expand", ["a/appsettings.json": dotted], "Log__A.B V"),
        ] as [(String, [String: String], String)])
    func goodCases(flags: String, keys: [String: String], variables: String) throws {
        #expect(try outcome(flags, keys.merging(["a/v": "1"]) { $1 }) == variables)
    }

    @Test("an exclusion of full keys, or of all keys, is a slip")
    func slips() throws {
        let keys: [String: String] = ["/a/v": "1", "/a/secret": "1"]
        #expect(try outcome("/a/ --exclude /a/secret", keys).hasSuffix("relative to /a/"))
        #expect(try outcome("/a/ --exclude *", keys).contains("leaves no key"))
    }

    @Test("only a job has no minimum uptime, and a signal needs a file")
    func options() throws {
        #expect(try command("a/").policy.minimumUptime == .seconds(5))
        #expect(try command("a/ --once").policy.minimumUptime == .zero)
        #expect(throws: (any Error).self) { try command("a/ --signal HUP") }
    }
}
