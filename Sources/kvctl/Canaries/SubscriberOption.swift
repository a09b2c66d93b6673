import ArgumentParser
import KVClient
import KVRollouts
import MartletClientCommand

/// `--as` for commands that read once.
struct SubscriberOption: ParsableArguments {
    /// The variable in which `kvctl watch --as` passes its identity to its command.
    static let variable: String = "MARTLET_INSTANCE"

    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            "Read what this rollout subscriber sees. In a command of kvctl watch --as, pass "
                + "\"$\(variable)\".", valueName: "name[,label=value…]"))
    var text: String?

    static func identity(_ text: String) throws(CommandFailure) -> Subscriber {
        do throws(Subscriber.Fault) {
            return try Subscriber(text)
        } catch {
            throw .usage("--as: \(error)")
        }
    }

    static func warnOfStableValues(_ error: KVClientError) {
        Output.printError("cannot read rollouts, so these are the stable values: \(error)")
    }

    /// Runs a request that reads `keys` in key order, as the subscriber if there is one.
    func range(_ request: Etcd.RangeRequest, of keys: KeyRange, _ client: KVClient) async throws
        -> Etcd.RangeResponse
    {
        guard let text else { return try await client.range(request) }
        var response = try await client.range(
            keys, as: try Self.identity(text), revision: request.revision,
            rolloutsDenied: Self.warnOfStableValues)
        if request.countOnly { response.kvs = [] }
        if request.limit > 0, response.kvs.count > request.limit {
            response.kvs = Array(response.kvs.prefix(Int(request.limit)))
            response.more = true
        }
        if request.keysOnly {
            for index in response.kvs.indices { response.kvs[index].value.removeAll() }
        }
        return response
    }

    /// The subscriber's staged values, and the revision at which to read the stable ones.
    func stagedValues(in keys: KeyRange, revision: Int64, _ client: KVClient) async throws
        -> StagedValues
    {
        guard let text else { return StagedValues(revision: revision) }
        return try await client.stagedValues(
            in: keys, as: try Self.identity(text), revision: revision,
            rolloutsDenied: Self.warnOfStableValues)
    }
}
