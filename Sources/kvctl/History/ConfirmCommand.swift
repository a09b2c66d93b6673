import ArgumentParser
import KVClient
import MartletClientCommand
import MartletJSONCoding

/// `kvctl confirm`.
struct ConfirmCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "confirm", abstract: "Confirm a change so that it is not reverted.",
        discussion: """
            With --confirm-within, a command that writes values prints an ID to confirm. \
            Without an ID, this command lists pending changes and recent outcomes.

              kvctl import ./new --prefix config/ --confirm-within 10m
              kvctl confirm 694d8e0a5f3c1b02
            """)

    @Argument(help: "The ID that --confirm-within printed.")
    var id: LeaseText?

    @Flag(help: "Revert the change now.")
    var revert: Bool = false

    @OptionGroup var reason: ReasonOption

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient(reason: reason)
        guard let id else {
            guard !revert else {
                throw CommandFailure.usage(
                    "--revert requires an ID; kvctl confirm lists the pending changes")
            }
            return try await list(client)
        }
        do {
            try await writing(check: "kvctl confirm") { () throws(KVClientError) in
                if revert {
                    _ = try await client.leaseRevoke(id.id)
                } else {
                    try await client.cancelLastWill(of: id.id)
                }
            }
        } catch let error as KVClientError where error.kind == .refused(.notFound) {
            throw await Self.explained(error, id, client, globals.printer)
        }
        // Revoking is only cleanup, and would delete attached keys. The lease expires anyway.
        if !revert, (try? await client.leaseTimeToLive(id.id, keys: true))?.keys.isEmpty == true {
            _ = try? await client.leaseRevoke(id.id)
        }
        if revert, let wills = try? await client.lastWills(),
            let skipped = wills.ended.last(where: { $0.lease == id.id })
                .flatMap(globals.printer.skippedKeys)
        {
            Output.note("kvctl: \(skipped)")
        }
        // Scripts match this JSON value.
        let outcome = revert ? "taken back" : "confirmed"
        Output.write(
            globals.printer.result(
                revert ? "reverted" : outcome,
                [("lease", .string(LeaseText.hex(id.id))), ("outcome", .string(outcome))]))
    }

    /// Explains the outcome of a change that can no longer be confirmed.
    private static func explained(
        _ error: KVClientError, _ id: LeaseText, _ client: KVClient, _ printer: Printer
    ) async -> any Error {
        guard let wills = try? await client.lastWills() else { return error }
        guard let ended = wills.ended.last(where: { $0.lease == id.id }) else {
            return CommandFailure(
                "no change has the ID \(id); kvctl confirm lists the pending changes")
        }
        return CommandFailure(
            "too late: \(printer.outcome(ended)); kvctl confirm lists recent outcomes")
    }

    private func list(_ client: KVClient) async throws {
        let wills = try await client.lastWills()
        var secondsLeft: [Int64: Int64] = [:]
        for will in wills.pending {
            let left = try await client.leaseTimeToLive(will.lease).ttl
            if left >= 0 { secondsLeft[will.lease] = left }
        }
        Output.write(globals.printer.wills(wills, secondsLeft: secondsLeft))
        if wills.pending.isEmpty { Output.note("kvctl: no change is awaiting confirmation") }
    }
}
