import ArgumentParser
import Testing

@testable import kvctl

@Suite("The help")
struct HelpTests {
    private static func leaves(of command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        let children = command.configuration.subcommands
        return children.isEmpty ? [command] : children.flatMap(leaves)
    }

    private let run = KVCtl.helpMessage(for: RunCommand.self, columns: 80)

    @Test("lists a command's own options first, and names the page of the global ones")
    func full() {
        let lines = HelpLayout.full(run).split(separator: "\n").map(String.init)
        let groups = ["", "ROLLING CHANGE ", "DELIVERY ", "REGISTRATION "]
        #expect(lines.filter { $0.hasSuffix("OPTIONS:") } == groups.map { $0 + "OPTIONS:" })
        #expect(lines.last?.hasSuffix("kvctl help options") == true)
        for flag in ArgumentRewriting.globalsWithValue {
            #expect(HelpLayout.globalOptions.contains(" " + flag), "\(flag)")
        }
    }

    @Test("-h has the examples and the options that they use")
    func brief() {
        let lines = HelpLayout.brief(run).split(separator: "\n")
        #expect(lines.count { $0.hasPrefix("  kvctl run ") } == 5)
        let options = lines.filter { $0.hasPrefix("  -") }.map { $0.split(separator: " ")[0] }
        #expect(
            options == [
                "--once", "--signal", "--cache", "--app", "--ready", "--dir", "--expand",
                "--config-profile",
            ])
        let root = KVCtl.helpMessage(columns: 80)
        #expect(HelpLayout.brief(root) == root)
    }

    @Test("wraps no example at 80 columns")
    func examples() {
        for command in Self.leaves(of: KVCtl.self) {
            let help = KVCtl.helpMessage(for: command, columns: 80)
            for line in command.configuration.discussion.split(separator: "\n")
            where line.hasPrefix(" ") {
                #expect(help.contains("\n\(line)\n"), "\(line)")
            }
        }
    }
}
