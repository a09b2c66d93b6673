import ArgumentParser
import KVClient
import KVCore
import MartletClientCommand

/// The flag that records the reason for a change.
struct ReasonOption: ParsableArguments {
    /// The server's limit (`EntryExtras.maximumReasonBytes`).
    static let maximumBytes = 256

    @Option(
        name: [.customShort("m"), .customLong("reason")],
        help: "Reason to record in the change history and the audit log.")
    var text = ""

    func validate() throws {
        guard String(validating: text.rawBytes, as: UTF8.self) != nil else {
            throw ValidationError(
                "the reason is not UTF-8; set the terminal to UTF-8, or use only ASCII characters")
        }
        guard text.utf8.count <= Self.maximumBytes else {
            throw ValidationError(
                "the reason has \(text.utf8.count) bytes; the limit is \(Self.maximumBytes)")
        }
    }
}

/// The flags of commands that change keys.
struct ChangeOptions: ParsableArguments {
    @OptionGroup var reason: ReasonOption

    @Option(
        help: ArgumentHelp(
            "Revert the change unless it is confirmed within this duration.",
            valueName: "time"))
    var confirmWithin: DurationArgument?

    func validate() throws {
        guard let confirmWithin else { return }
        guard confirmWithin.duration >= .seconds(1) else {
            throw ValidationError(
                "--confirm-within must be at least 1s; for ten minutes, write 10m")
        }
    }

    /// Fails before any write if the change has too many keys for one confirmed commit.
    func check(keyCount: Int) throws(CommandFailure) {
        let limit = StoreLimits().unconfirmedChanges
        guard confirmWithin == nil || keyCount <= limit else {
            throw CommandFailure(
                "a confirmed commit can change at most \(limit) keys, not \(keyCount); nothing was "
                    + "changed. Change fewer keys at a time, or omit --confirm-within")
        }
    }
}

/// Writes a command's changes, either permanently or as a confirmed commit.
///
/// For a confirmed commit, it grants a lease that nobody renews, and sends each write with it. The
/// cluster keeps the previous values, and restores them when the lease ends, unless `kvctl confirm`
/// has cancelled that. The revert does not need kvctl, so it also happens if the change cuts the
/// operator off. All batches of a command share the lease, so one confirmation covers them all.
struct ChangeWriter: Sendable {
    let client: KVClient
    /// The lease whose expiry reverts the changes; nil for permanent ones.
    let lease: Int64?
    /// When the lease expires, unless a leader change extends it.
    private let end: ContinuousClock.Instant

    /// Creates a writer for permanent changes.
    init(_ client: KVClient) {
        self.client = client
        lease = nil
        end = .now
    }

    /// - Parameter client: a client that is configured with the reason.
    init(_ client: KVClient, _ options: ChangeOptions) async throws {
        self.client = client
        guard let wanted = options.confirmWithin?.wholeSeconds else {
            lease = nil
            end = .now
            return
        }
        // Probe for support first, because a server without it would keep the change forever.
        do throws(KVClientError) {
            _ = try await client.lastWills()
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            throw CommandFailure(
                "this server does not support confirmed commits, so nothing was changed; omit "
                    + "--confirm-within")
        }
        let granted = try await client.leaseGrant(ttlSeconds: max(wanted, 1))
        lease = granted.id
        end = .now + .seconds(granted.ttl)
    }

    func txn(_ request: Etcd.TxnRequest) async throws(KVClientError) -> Etcd.TxnResponse {
        guard let lease else { return try await client.txn(request) }
        return try await client.confirmedCommit(request, lease: lease)
    }

    func put(_ request: Etcd.PutRequest) async throws(KVClientError) -> Etcd.PutResponse {
        guard lease != nil else { return try await client.put(request) }
        let operation = KVTransaction.Operation(.requestPut(request))
        let (header, answer) = try await runInTransaction(operation)
        var response = answer.responsePut
        response.header = header
        return response
    }

    func delete(
        _ request: Etcd.DeleteRangeRequest
    ) async throws(KVClientError) -> Etcd.DeleteRangeResponse {
        guard lease != nil else { return try await client.delete(request) }
        let operation = KVTransaction.Operation(.requestDeleteRange(request))
        let (header, answer) = try await runInTransaction(operation)
        var response = answer.responseDeleteRange
        response.header = header
        return response
    }

    private func runInTransaction(
        _ operation: KVTransaction.Operation
    ) async throws(KVClientError) -> (Etcd.ResponseHeader, Etcd.ResponseOp) {
        let response = try await txn(KVTransaction(then: [operation]).request)
        return (response.header, response.responses.first ?? Etcd.ResponseOp())
    }

    /// Prints the deadline and the command that confirms the change.
    func printConfirmationHint(_ options: GlobalOptions) {
        guard let lease else { return }
        let seconds = max((end - .now).components.seconds, 0)
        let command = options.connection.suggestion("kvctl confirm \(LeaseText(lease))")
        Output.note(
            "kvctl: this change will be reverted at \(TimeText.clock(inSeconds: seconds)) unless you run: "
                + command)
    }
}
