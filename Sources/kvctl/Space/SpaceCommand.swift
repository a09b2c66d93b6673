import ArgumentParser
import KVClient
import MartletChanges
import MartletSettings

/// `kvctl space`.
struct SpaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "space", abstract: "Show quota usage and how to free space.",
        discussion: """
            Shows how much of the quota keys, history and leases use, and the largest prefixes. \
            To size the prefixes, it scans the keys under PREFIX once, at a throttled rate.

            When the quota is nearly full, it suggests deletions and compactions and shows how \
            much each would free.
            """)

    @Argument(help: "The key prefix (default: all keys).")
    var prefix = ""

    @Flag(help: "Skip the key scan and the per-prefix sizes.")
    var summary = false

    @OptionGroup var globals: GlobalOptions

    /// The maximum number of prefixes to list.
    private static let prefixCount = 10

    func run() async throws {
        let client = try globals.makeClient()
        let status = try await newestStatus(client)
        let report = SpaceReport(status)
        guard !summary else {
            return show(report, nil)
        }
        var progress = ProgressLine()
        let survey = SpaceSurvey(client: client, prefix: prefix.rawBytes)
        let (sizes, revision) = try await survey.run { total in
            progress.show("\(total.keyCount) keys read, \(Printer.size(total.byteCount))")
        }
        progress.finish()
        if sizes.total.keyCount == 0 { await SlashHint.note(for: prefix.rawBytes, client) }
        let (entries, rest) = sizes.largest(Self.prefixCount)
        let prefixes = PrefixReport(
            total: sizes.total, entries: entries, rest: rest, revision: revision)
        show(report, prefixes)
    }

    private func show(_ report: SpaceReport, _ prefixes: PrefixReport?) {
        let remedies = SpaceRemedy.all(report, prefixes, globals.connection.suggestion)
        Output.write(globals.printer.space(report, prefixes, remedies))
    }

    /// The status of the most up-to-date member.
    private func newestStatus(_ client: KVClient) async throws -> Etcd.StatusResponse {
        let responses = await withTaskGroup(of: Result<Etcd.StatusResponse, KVClientError>.self) {
            group in
            for index in client.endpoints.indices {
                group.addTask {
                    do throws(KVClientError) {
                        return .success(try await client.status(at: index))
                    } catch {
                        return .failure(error)
                    }
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        let newest = responses.compactMap { try? $0.get() }
            .max { $0.raftAppliedIndex < $1.raftAppliedIndex }
        return try newest ?? responses[0].get()
    }
}
