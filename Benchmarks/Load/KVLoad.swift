import ArgumentParser

@main
struct KVLoad: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvload",
        abstract: "Loads a server of the etcd v3 API and prints one JSON line of figures.",
        discussion: """
            Generates the loads that h2load cannot: many keys, streams, watches, a fixed request
            rate, and a load that continues through a failover.

              kvload run put --endpoint 127.0.0.1:2379 --keys 1000000 --requests 200000
              kvload run put --rate 500 --seconds 20       latencies on a schedule
              kvload run keep-alive --connections 8 --streams 16
              kvload fill --keys 1000000                   at full speed, in transactions
              kvload list --keys 100000                    in pages, at the first page's revision
              kvload watch --watchers 1000 --events 200    until the last watcher has seen an event
              kvload leases --count 100000 --seconds 60    leases that all expire in one second

            Exit codes: 0 every request succeeded (or failures are allowed), 1 otherwise, 64 usage error.
            """,
        subcommands: [
            RunCommand.self, FillCommand.self, WatchCommand.self, LeasesCommand.self,
            ListCommand.self, StatusCommand.self, LoginCommand.self, BodyCommand.self,
            FleetCommand.self,
        ])
}
