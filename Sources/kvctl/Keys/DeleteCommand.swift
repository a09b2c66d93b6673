import ArgumentParser
import KVClient
import MartletChanges
import MartletSettings

/// The arguments of a deletion, as a command and in a transaction.
struct DeleteArguments: ParsableArguments {
    @OptionGroup var range: RangeArguments

    @OptionGroup var everything: AllKeysOption

    @Flag(help: "Print the deleted key-value pairs.")
    var prevKv: Bool = false

    func operation() throws(ValidationError) -> KeyOperation {
        var deletion: KeyOperation = .delete(try range.selection(everything))
        deletion.returnsPrevious = prevKv
        return deletion
    }
}

/// `kvctl del`.
struct DeleteCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "del", abstract: "Delete a key or a range of keys.",
        discussion: """
            Prints the number of deleted keys; zero is not an error. On a terminal, it asks before it \
            deletes more than 10 keys. Secret marks are kept.

              kvctl del KEY
              kvctl del config/ --prefix
              kvctl del config/ --prefix --dry-run --prev-kv   # lists the keys
              kvctl del FIRST END --range

            \(WriteOptions.discussion)
            """)

    @OptionGroup var deletion: DeleteArguments

    @OptionGroup var consent: ConsentOption

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    func run(in context: WriteContext) async throws {
        var plan = ChangePlan(literal: [try deletion.operation()])
        plan.check = checkCommand
        try await context.carryOut(plan, options.settings(nil, consent), options) { result in
            var response: Etcd.DeleteRangeResponse = result.response.responses[0]
                .responseDeleteRange
            response.header = result.response.header
            return { $0.delete(response) }
        }
    }

    private var checkCommand: String {
        let range: RangeArguments = deletion.range
        let flags: String =
            if range.fromKey {
                " --from-key"
            } else if range.prefix || deletion.everything.all {
                " --prefix"
            } else {
                range.rangeEnd.map { " \($0.shellQuoted) --range" } ?? ""
            }
        return "kvctl get \(range.key.shellQuoted)\(flags) --count-only"
    }
}
