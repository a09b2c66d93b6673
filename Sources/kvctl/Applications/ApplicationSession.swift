import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// One instance's lease and writes under its application's keys.
///
/// `RollingState` describes the protocol. The instance's status is attached to the lease, so a
/// killed instance does not block the others for ever. The key of its turn is not, so they can see
/// that the turn was lost. An orderly exit deletes that key, unless the turn is lost, and stores
/// any unreported failure. Only then does it revoke the lease, because the next instance could
/// otherwise take the failed values.
///
/// The instance's trace has a lease of its own, which lasts a day. It shows that the instance is
/// lost if its status expires, until an orderly exit or a replacement revokes that lease.
actor ApplicationSession {
    private static let retryPause: Duration = .milliseconds(500)
    private static let traceSeconds: Int64 = 24 * 60 * 60

    nonisolated let id = String(UInt64.random(in: 0 ... .max), radix: 16)
    private let client: KVClient
    private let keys: ApplicationKeys
    private let registration: RegistrationOptions
    private let options: ApplicationKeys.Options
    /// Holds only the lease. The status is part of transactions that `RollingState` decides.
    private let lease: KeyReconciler
    private let traceLease: KeyReconciler
    private var task: Task<Void, Never>?
    private var succession: Succession
    private var rejection: KVClientError?

    init(
        _ client: KVClient, _ keys: ApplicationKeys, _ registration: RegistrationOptions,
        name: String, prefixes: [[UInt8]]
    ) {
        self.client = client
        self.keys = keys
        self.registration = registration
        options = ApplicationKeys.Options(
            name: name, prefixes: prefixes.map { Data($0) },
            put: registration.put.map { Data($0.key) })
        lease = KeyReconciler(client, ttlSeconds: registration.ttl.seconds, isManaged: nil)
        traceLease = KeyReconciler(client, ttlSeconds: Self.traceSeconds, isManaged: nil)
        succession = Succession(id: id, name: name, ttl: .seconds(registration.ttl.seconds))
    }

    nonisolated var name: String { options.name }

    /// Forgets the lost instances that this one replaces, once their statuses have expired.
    func replacePredecessors(in states: AsyncStream<Application>) async {
        let start: ContinuousClock.Instant = .now
        for await state in states {
            for trace in succession.candidates(in: state, at: .now - start) {
                if trace.name != name {
                    guard let history = try? await keys.membershipHistory(client),
                        !succession.fillsVacancy(in: history)
                    else { return }
                }
                // Of several new instances, only one succeeds.
                guard (try? await client.leaseRevoke(trace.lease)) != nil else { continue }
                succession.hasReplaced = true
                if trace.name != name { break }
            }
        }
    }

    /// Checks the permissions without writing.
    func checkPermissions() async throws(CommandFailure) {
        let puts: [KVTransaction.Operation] = Set(registration.put.map(\.key)).map {
            .delete(.key($0))
        }
        do throws(KVClientError) {
            try await client.checkPermissions(for: [.get(keys.all), .delete(keys.all)] + puts)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { return }
            throw CommandFailure(
                "--app needs permission to read and write the prefix "
                    + "\(String(rawBytes: keys.all.start))\(puts.isEmpty ? "" : ", and to write the keys of --put"): \(error)"
            )
        }
    }

    /// Returns whether the write has committed, or after a pause nil if that is unknown.
    func commit(_ write: Application.Write) async -> Bool? {
        if task == nil {
            lease.declare([])
            traceLease.declare([])
            task = Task { [lease, traceLease] in
                async let _ = traceLease.run()
                await lease.run()
            }
        }
        var leaseID: Int64 = 0
        var traceID: Int64 = 0
        do throws(KVClientError) {
            leaseID = try await lease.settle()
            traceID = try await traceLease.settle()
            return try await client.commit(
                keys.transaction(write, options, lease: leaseID, traceLease: traceID)
            ).succeeded
        } catch {
            if error.kind == .refused(.notFound) {
                for (holder, id) in [(lease, leaseID), (traceLease, traceID)]
                where (try? await client.leaseTimeToLive(id).ttl) ?? 0 < 0 {
                    holder.noteLoss(ofLease: id)
                }
            } else if error != rejection, !Task.isCancelled {
                rejection = error
                Output.printError("cannot report to the other instances: \(error); retrying")
            }
            try? await Task.sleep(for: Self.retryPause)
            return nil
        }
    }

    /// Leaves the application. A turn whose key stays counts as lost.
    func end(reporting failure: Application.Failure?, losesTurn: Bool) async {
        guard let task else { return }
        task.cancel()
        await task.value
        var operations: [KVTransaction.Operation] = losesTurn ? [] : [.delete(.key(keys.turn(id)))]
        if let failure { operations.append(.put(keys.failure, ApplicationKeys.encoded(failure))) }
        guard (try? await client.commit(KVTransaction(then: operations))) != nil else { return }
        try? await traceLease.end()
        try? await lease.end()
    }
}
