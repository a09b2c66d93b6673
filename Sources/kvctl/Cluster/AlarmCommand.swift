import ArgumentParser
import KVClient

/// `kvctl alarm …`.
struct AlarmCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarm", abstract: "List and disarm alarms.",
        subcommands: [List.self, Disarm.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List active alarms.",
            discussion: """
                NOSPACE: live keys fill the quota, so writes are rejected. The alarm clears \
                automatically when space is freed.

                CORRUPT: a member's data has diverged from the others, so it rejects requests.
                """)

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            Output.write(globals.printer.alarms(try await globals.makeClient().alarms()))
        }
    }

    struct Disarm: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disarm", abstract: "Disarm all alarms and list them.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            Output.write(globals.printer.alarms(try await globals.makeClient().disarmAlarms()))
        }
    }
}
