import ArgumentParser
import ClientCommand
import KVClient
import Settings

/// The options that register keys under a lease while a command runs.
struct RegistrationOptions: ParsableArguments {
    @Option(help: "Lease TTL, such as 30s: the time until the keys expire if kvctl is killed.")
    var ttl: LeaseTTL = .standard

    @Option(
        help: ArgumentHelp(
            "A key and value to attach to the lease. Repeatable.", valueName: "key=value"))
    var put: [KeyValueText] = []

    func validate() throws {
        if ttl.seconds <= 0 { throw ValidationError("--ttl must be positive") }
    }
}

/// Keeps keys registered under a lease.
///
/// Only the first registration overwrites existing keys, so that a restarted service replaces its
/// predecessor at once. Later, only missing keys are written. Of two copies that run at the same
/// time, the newer one therefore owns the key until it exits, and neither fights for it.
actor KeyRegistration {
    private static let retryPause: Duration = .milliseconds(500)
    /// Limits the rate of writes if another client keeps deleting a key.
    private static let restorePause: Duration = .milliseconds(100)

    private let client: KVClient
    private let options: RegistrationOptions
    private var hasRegistered: Bool = false
    private lazy var session: LeaseSession = makeSession()
    private var task: Task<Void, Never>?

    init(_ client: KVClient, _ options: RegistrationOptions) {
        self.client = client
        self.options = options
    }

    /// Grants the lease and writes the keys.
    func start() async throws(KVClientError) { try await session.start() }

    /// Keeps the keys registered in the background, or withdraws them. Both outlast an outage.
    ///
    /// - Parameter done: called once the store has the keys, or no longer has them.
    func setRegistered(_ isRegistered: Bool, done: @escaping @Sendable () -> Void = {}) {
        task?.cancel()
        task = Task { [task] in
            await task?.value
            var backoff: Backoff = .afterRejection
            while !Task.isCancelled {
                do throws(KVClientError) {
                    try await retrying { () throws(KVClientError) in
                        guard isRegistered else { return try await withdraw() }
                        if !hasRegistered { try await start() }
                    }
                    done()
                    if isRegistered { await maintain() }
                    return
                } catch {
                    guard !Task.isCancelled else { return }
                    Output.printError("cannot update the registration: \(error); retrying")
                    try? await Task.sleep(for: backoff.next())
                }
            }
        }
    }

    private func makeSession() -> LeaseSession {
        LeaseSession(client, ttlSeconds: options.ttl.seconds, onChange: Self.report) {
            [unowned self] (_, lease) throws(KVClientError) in try await register(under: lease)
        }
    }

    /// Revoking the lease also defeats a write of the keys that is still on its way.
    private func withdraw() async throws(KVClientError) {
        hasRegistered = false
        do throws(KVClientError) {
            try await session.end()
        } catch {
            guard error.kind == .refused(.notFound) else { throw error }
        }
        session = makeSession()
    }

    private func maintain() async {
        await withDiscardingTaskGroup { group in
            for pair in options.put { group.addTask { await self.restoreWhenDeleted(pair) } }
            do throws(KVClientError) {
                try await session.run()
            } catch {
                Output.printError("stopped renewing the lease: \(error)")
            }
        }
    }

    /// Revokes the lease, even if a signal has cancelled the task.
    func end() async {
        task?.cancel()
        await task?.value
        await Task {
            do throws(KVClientError) {
                try await withdraw()
            } catch {
                Output.printError("\(error); the lease expires within \(options.ttl)")
            }
        }.value
    }

    private func register(under lease: Int64) async throws(KVClientError) {
        for pair in options.put {
            if hasRegistered {
                try await createIfMissing(pair, lease: lease)
            } else {
                try await client.put(pair.key, pair.value, lease: lease)
            }
        }
        hasRegistered = true
    }

    @discardableResult
    private func createIfMissing(_ pair: KeyValueText, lease: Int64) async throws(KVClientError)
        -> Bool
    {
        do throws(KVClientError) {
            return try await client.commit(
                KVTransaction(
                    if: [.missing(pair.key)], then: [.put(pair.key, pair.value, lease: lease)])
            ).succeeded
        } catch {
            // The comparison needs read permission.
            guard error.kind == .refused(.permissionDenied) else { throw error }
            try await client.put(pair.key, pair.value, lease: lease)
            return true
        }
    }

    private func restoreWhenDeleted(_ pair: KeyValueText) async {
        let name: String = String(rawBytes: pair.key).shellQuoted
        var isTakenOver: Bool = false
        await SlashHint.note(afterWriting: pair.key, client)
        let warn: @Sendable (any Error) -> Void = {
            Output.printError("\(name) will not be restored if it is deleted: \($0)")
        }
        do {
            for await update in client.follow(.key(pair.key)).retryingRejections(onRejection: warn)
            {
                let current: Etcd.KeyValue?
                switch update {
                case .state(let pairs, _): current = pairs.first
                case .changes(let events, _):
                    guard let last = events.last else { continue }
                    current = last.type == .put ? last.kv : nil
                case .interrupted, .resumed: continue
                }
                if let current {
                    let isForeign: Bool = await current.lease != session.id
                    if isForeign, !isTakenOver {
                        Output.printError(
                            "another client has overwritten \(name); it is registered again when "
                                + "that value is deleted")
                    }
                    isTakenOver = isForeign
                } else if try await restore(pair) {
                    Output.note("kvctl: \(name) was deleted, and is registered again")
                    try await Task.sleep(for: Self.restorePause)
                }
            }
        } catch {
            if !Task.isCancelled { warn(error) }
        }
    }

    private func restore(_ pair: KeyValueText) async throws(KVClientError) -> Bool {
        try await retrying { () throws(KVClientError) in
            do throws(KVClientError) {
                return try await createIfMissing(pair, lease: session.id)
            } catch {
                // The lease has ended. The session writes the key with the next one.
                guard error.kind == .refused(.notFound) else { throw error }
                return false
            }
        }
    }

    private func retrying<Value>(_ request: () async throws(KVClientError) -> Value)
        async throws(KVClientError) -> Value
    {
        while true {
            do throws(KVClientError) {
                return try await request()
            } catch {
                guard error.isRetryable, !Task.isCancelled else { throw error }
                try? await Task.sleep(for: Self.retryPause)
            }
        }
    }

    @Sendable
    private static func report(_ state: LeaseSession.State) {
        switch state {
        case .active(let id, let ttl):
            Output.note("kvctl: lease \(LeaseText.hex(id)) is active, TTL \(ttl) s")
        case .unsure(_, let error): Output.printError("\(error); retrying the renewal")
        case .lost(let id):
            Output.printError("lease \(LeaseText.hex(id)) was lost; granting a new one")
        case .reestablishing(let error): Output.printError("\(error); retrying the grant")
        case .idle, .ended: break
        }
    }
}

/// A `KEY=VALUE` argument. The value may contain further equals signs.
struct KeyValueText: ExpressibleByArgument, Equatable, Sendable {
    let key: [UInt8]
    let value: [UInt8]

    init?(argument: String) {
        let bytes = argument.rawBytes
        guard let mark = bytes.firstIndex(of: UInt8(ascii: "=")), mark > 0 else { return nil }
        key = Array(bytes[..<mark])
        value = Array(bytes[(mark + 1)...])
    }
}
