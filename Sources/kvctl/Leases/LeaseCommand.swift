import ArgumentParser
import ClientCommand
import KVClient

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
        static let configuration = CommandConfiguration(abstract: "Grant a lease.")

        @Argument(help: "The time to live (TTL), in seconds or with a unit: 90, 90s, 5m.")
        var ttl: LeaseTTL

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let response = try await writing(check: "kvctl lease list") {
                () throws(KVClientError) in
                try await client.leaseGrant(ttlSeconds: ttl.seconds)
            }
            Output.write(globals.printer.leaseGrant(response))
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Revoke a lease and delete its keys.")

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

        private static let pauseAfterFailure = Duration.milliseconds(500)

        func run() async throws {
            let client = try globals.makeClient()
            var hasRenewed: Bool = false
            while true {
                var ttlSeconds: Int64?
                do throws(KVClientError) {
                    let response = try await client.leaseKeepAlive(id.id)
                    Output.write(globals.printer.leaseKeepAlive(response))
                    (ttlSeconds, hasRenewed) = (response.ttl, true)
                } catch {
                    let mayPass: Bool = hasRenewed && error.kind != .refused(.notFound)
                    guard error.isRetryable || mayPass, !once else { throw error }
                    Output.printError("\(error); retrying")
                }
                if ttlSeconds == 0 { throw CommandFailure("") }
                if once { return }
                try await Task.sleep(
                    for: ttlSeconds.map { .milliseconds($0 * 1_000 / 3) } ?? Self.pauseAfterFailure)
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
            abstract: "List all leases; with -w table, also their times and keys.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let response: Etcd.LeaseLeasesResponse = try await client.leaseList()
            guard globals.writeOut == .table else {
                return Output.write(globals.printer.leaseList(response))
            }
            let table: LeaseTable = LeaseTable(client: client, printer: globals.printer)
            Output.write(try await table.text(of: response.leases.map(\.id)))
        }
    }
}
