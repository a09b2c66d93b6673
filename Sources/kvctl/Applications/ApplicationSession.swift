import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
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
/// The instance's trace is on the process's second lease. It shows that the instance is
/// lost if its status expires, until an orderly exit or a replacement revokes that lease.
actor ApplicationSession {
    private static let retryPause: Duration = .milliseconds(500)

    nonisolated let id = String(UInt64.random(in: 0 ... .max), radix: 16)
    private let client: KVClient
    private let keys: ApplicationKeys
    private let registration: RegistrationOptions
    private let options: ApplicationKeys.Options
    /// Holds the leases. The status is part of transactions that `RollingState` decides.
    private let publisher: StatusPublisher
    private var hasJoined: Bool = false
    private var succession: Succession
    private var rejection: KVClientError?

    /// - Parameter named: has the statuses of `--as`.
    init(
        _ client: KVClient, _ keys: ApplicationKeys, _ registration: RegistrationOptions,
        name: String, prefixes: [[UInt8]], sharing named: StatusPublisher?
    ) {
        self.client = client
        self.keys = keys
        self.registration = registration
        options = ApplicationKeys.Options(
            name: name, host: HostName.current, prefixes: prefixes.map { Data($0) },
            put: registration.put.map { Data($0.key) })
        let ttl: Int64 = registration.ttl.seconds
        publisher =
            named.flatMap { $0.ttlSeconds == ttl ? $0 : nil }
            ?? StatusPublisher(client, of: Subscriber(name: name), ttlSeconds: ttl)
        succession = Succession(
            id: id, name: name, host: options.host, ttl: .seconds(registration.ttl.seconds))
    }

    nonisolated var name: String { options.name }

    /// Forgets the lost instances that this one replaces, once their statuses have expired.
    func replacePredecessors(in states: AsyncStream<Application>) async {
        let start: ContinuousClock.Instant = .now
        for await state in states {
            for trace in succession.candidates(in: state, at: .now - start) {
                if !succession.continues(trace) {
                    guard let history = try? await keys.membershipHistory(client),
                        !succession.fillsVacancy(in: history)
                    else { return }
                }
                // Of several new instances, only one succeeds.
                guard (try? await client.leaseRevoke(trace.lease)) != nil else { continue }
                succession.hasReplaced = true
                if !succession.continues(trace) { break }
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
        hasJoined = true
        var leaseID: Int64 = 0
        var traceID: Int64 = 0
        do throws(KVClientError) {
            (leaseID, traceID) = try await publisher.sharedLeases()
            return try await client.commit(
                keys.transaction(write, options, lease: leaseID, traceLease: traceID)
            ).succeeded
        } catch {
            if error.kind == .refused(.notFound) {
                for id in [leaseID, traceID]
                where (try? await client.leaseTimeToLive(id).ttl) ?? 0 < 0 {
                    publisher.noteLoss(ofLease: id)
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
        guard hasJoined else { return }
        var operations: [KVTransaction.Operation] = losesTurn ? [] : [.delete(.key(keys.turn(id)))]
        if let failure { operations.append(.put(keys.failure, ApplicationKeys.encoded(failure))) }
        let isStored: Bool = (try? await client.commit(KVTransaction(then: operations))) != nil
        await publisher.exit(isStored ? .orderly : .unreported)
    }
}
