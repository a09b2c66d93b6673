import ArgumentParser
import MartletJSONCoding
import MartletRelease

/// `kvctl version`.
struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Show the kvctl and API versions.")

    static let api = "3.6"
    static let text =
        "kvctl version: \(Release.version)\nAPI version: \(api)"
        + (Release.commit.map { "\nCommit: \($0)" } ?? "")

    @OptionGroup var globals: GlobalOptions

    func run() {
        switch globals.writeOut {
        case .simple, .table: Output.write(Self.text + "\n")
        case .json:
            let json = JSON.object(
                [("version", .string(Release.version)), ("api", .string(Self.api))]
                    + (Release.commit.map { [("commit", .string($0))] } ?? []))
            Output.write(json.text + "\n")
        }
    }
}
