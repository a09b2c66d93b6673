import ArgumentParser
import ClientCommand
import JSONCoding
import KVClient

/// The operator's side of rolling changes.
extension ApplicationKeys {
    /// `kvctl rollout status --app`.
    func showStatus(_ waiting: WaitOptions, _ globals: GlobalOptions) async throws {
        let client: KVClient = try globals.makeClient()
        var state: Application = try await readExisting(client)
        let outcome: RolloutWait.Outcome? =
            waiting.wait ? try await wait(&state, waiting.limit.duration, client) : nil
        Output.write(globals.printer.application(state, outcome: outcome))
        if outcome == .failed {
            throw CommandFailure(
                "the change has stopped (\(state.obstacle ?? "")); correct the values, or run: "
                    + globals.connection.suggestion("kvctl rollout retry --app \(name.shellQuoted)")
            )
        } else if outcome == .timedOut {
            throw CommandFailure(
                "timed out after \(waiting.limit); the change continues",
                status: ExitStatus.timedOut)
        }
    }

    fileprivate func readExisting(_ client: KVClient) async throws -> Application {
        let state: Application = try await read(client)
        guard state.instances.isEmpty, state.failure == nil else { return state }
        throw CommandFailure(
            "no instance of \(name.shellQuoted) is running; check the name, or start one with "
                + "kvctl run --app \(name.shellQuoted) --max-unavailable 1")
    }

    /// Without the probe, an instance that has not heard of a change would look up to date.
    private func wait(_ state: inout Application, _ limit: Duration, _ client: KVClient)
        async throws -> RolloutWait.Outcome
    {
        let deadline: ContinuousClock.Instant = .now + limit
        var written: Int64 = 0
        var shown: Int?
        while true {
            do throws(KVClientError) {
                if written == 0 { written = try await client.put(probe, []).header.revision }
                state = try await read(client)
                if let outcome = state.outcome(ofProbe: written) { return outcome }
                let count: Int = state.statuses.count { $0.state == .ready && $0.probe >= written }
                if count != shown {
                    Output.note(
                        "kvctl: \(count) of \(Words.count(state.instances.count, "instance")) up to date"
                    )
                }
                shown = count
            } catch {
                guard error.isRetryable else { throw error }
                Output.printError("\(error); retrying")
            }
            guard .now < deadline else { return .timedOut }
            try await Task.sleep(for: min(RolloutWait.pollInterval, deadline - .now))
        }
    }
}

extension RolloutCommand {
    struct Retry: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Try a stopped rolling change again, with the same values.")

        @Option(help: ArgumentHelp("The application of kvctl run --app.", valueName: "name"))
        var app: ApplicationKeys

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            if try await app.readExisting(client).obstacle == nil {
                Output.note("kvctl: no change of \(app.name.shellQuoted) has stopped")
            }
            let retry: KVTransaction = KVTransaction(then: [
                .delete(.key(app.failure)), .delete(.prefix(app.turn(""))), .put(app.retry, ""),
            ])
            _ = try await writing(check: "kvctl rollout status --app \(app.name.shellQuoted)") {
                () throws(KVClientError) in try await client.commit(retry)
            }
            Output.write(globals.printer.result("OK", [("app", .string(app.name))]))
        }
    }
}

extension Printer {
    fileprivate func application(_ state: Application, outcome: RolloutWait.Outcome?) -> [UInt8] {
        guard format == .json else {
            var text: TextBuilder = TextBuilder()
            if let obstacle = state.obstacle { text.line("STOPPED by \(obstacle)") }
            let rows: [[String]] = state.statuses.map {
                [$0.name, "\($0.revision)", $0.state.rawValue, $0.available ? "yes" : "no"]
            }
            return text.bytes + columns(["INSTANCE", "REVISION", "STATE", "AVAILABLE"], rows)
        }
        let instances: [JSON] = state.statuses.map {
            .object([
                ("name", .string($0.name)), ("revision", .integer($0.revision)),
                ("state", .string($0.state.rawValue)), ("available", .bool($0.available)),
            ])
        }
        return jsonLine(
            JSONObject {
                $0.add("instances", .array(instances))
                if let obstacle = state.obstacle { $0.add("failure", .string(obstacle)) }
                if let outcome { $0.add("outcome", .string(outcome.rawValue)) }
            }.json)
    }
}
