import ArgumentParser
import KVClient
import MartletClientCommand
import Synchronization

/// `kvctl lease …`.
struct LeaseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lease",
        abstract: "Manage leases, which delete their keys unless they are renewed.",
        subcommands: [
            Grant.self, Revoke.self, KeepAlive.self, TimeToLive.self, List.self,
            LeaseRunCommand.self,
        ])

    struct Grant: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grant", abstract: "Grant a lease.")

        @Argument(help: "The time to live (TTL), in seconds or with a unit: 90, 90s, 5m.")
        var ttl: LeaseTTL

        @Flag(help: "Print only the lease ID, as other commands accept it.")
        var printIdOnly: Bool = false

        @OptionGroup var globals: GlobalOptions

        func validate() throws {
            guard printIdOnly, globals.writeOut != .simple || globals.printer.showsFields else {
                return
            }
            throw ValidationError("--print-id-only and -w are mutually exclusive")
        }

        func run() async throws {
            let client = try globals.makeClient()
            let response = try await writing(check: "kvctl lease list") {
                () throws(KVClientError) in
                try await client.leaseGrant(ttlSeconds: ttl.seconds)
            }
            if printIdOnly { return Output.write(LeaseText.hex(response.id) + "\n") }
            Output.write(globals.printer.leaseGrant(response))
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke", abstract: "Revoke a lease and delete its keys.")

        @Argument(help: "The lease ID, in hexadecimal.")
        var id: LeaseText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let response = try await writing(check: "kvctl lease timetolive \(id)") {
                () throws(KVClientError) in
                try await client.leaseRevoke(id.id)
            }
            Output.write(globals.printer.leaseRevoke(id.id, response))
        }
    }

    struct KeepAlive: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep-alive", abstract: "Renew a lease until stopped.",
            discussion: "Exits with 1 if the lease has expired or was revoked.")

        @Argument(help: "The lease ID, in hexadecimal.")
        var id: LeaseText

        @Flag(help: "Renew once.")
        var once = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            guard once else { return try await renewUntilEnded(client) }
            let response = try await client.leaseKeepAlive(id.id)
            Output.write(globals.printer.leaseKeepAlive(response))
            if response.ttl == 0 { throw CommandFailure("") }
        }

        private func renewUntilEnded(_ client: KVClient) async throws {
            let printedTTL = Mutex<Int64?>(nil)
            var renewal = LeaseRenewal(client, lease: id.id, ttlSeconds: nil)
            renewal.timeout = { _ in client.configuration.commandTimeout }
            renewal.shouldRetry = { error in
                let hasRenewed = printedTTL.withLock { $0 != nil }
                return error.isRetryable || hasRenewed
            }
            let result = await renewal.run { attempt in
                switch attempt {
                case .answered(let response, _):
                    printedTTL.withLock { $0 = response.ttl }
                    Output.write(globals.printer.leaseKeepAlive(response))
                case .failed(let error): Output.printError("\(error); retrying")
                }
            }
            switch result {
            case .leaseEnded:
                let isPrinted = printedTTL.withLock { $0 == 0 }
                throw CommandFailure(
                    isPrinted ? "" : "lease \(id) has expired or was revoked; grant a new one")
            case .failed(let error): throw error
            case .stopped: throw CancellationError()
            }
        }
    }

    struct TimeToLive: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "timetolive", abstract: "Show a lease's remaining TTL.")

        @Argument(help: "The lease ID, in hexadecimal.")
        var id: LeaseText

        @Flag(help: "Also list the attached keys.")
        var keys = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient().leaseTimeToLive(id.id, keys: keys)
            Output.write(globals.printer.leaseTimeToLive(response, keys: keys))
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List all leases; with -w table, also their times and keys.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let response: Etcd.LeaseLeasesResponse = try await client.leaseList()
            guard globals.writeOut == .table else {
                return Output.write(globals.printer.leaseList(response))
            }
            let table = LeaseTable(client: client, printer: globals.printer)
            Output.write(try await table.text(of: response.leases.map(\.id)))
        }
    }
}
