import EtcdWire

extension KeyReconciler {
    /// Sends the requests, until the task is cancelled or the client is shut down. Call it once.
    ///
    /// - Parameter inherit: receives the keys of the saved lease, before the first write. They stay
    ///   until they are declared, or until `dropInheritedKeys`.
    package func run(inherit: @Sendable ([Etcd.KeyValue]) async -> Void = { _ in }) async {
        var renewal: Task<Void, Never>?
        var timer: Task<Void, any Error>?
        defer {
            renewal?.cancel()
            timer?.cancel()
            finishObservers()
        }
        for await _ in wakeups.stream {
            var backoff = Backoff()
            while !Task.isCancelled, let step = update({ $0.next(at: .now) }) {
                do throws(KVClientError) {
                    switch step {
                    case .revoke(let id): try await revoke(id)
                    case .resume(let id): try await acquire(resuming: id, &renewal)
                    case .grant: try await acquire(resuming: nil, &renewal)
                    case .list(let id): try await list(id)
                    case .inherit(let pairs): await inherit(pairs)
                    case .keys(.read(let keys)): try await read(keys)
                    case .keys(.write(let write)): try await commit(write)
                    }
                } catch {
                    guard !Task.isCancelled, error.kind != .cancelled else { return }
                    update { $0.fail(error) }
                    try? await Task.sleep(for: backoff.next())
                }
            }
            timer.take()?.cancel()
            guard let time = update({ $0.keys.wakeAt }) else { continue }
            timer = Task {
                try await Task.sleep(until: time)
                wakeups.continuation.yield()
            }
        }
    }

    /// Makes one attempt to revoke the lease after `run`, even if the task is cancelled.
    package func end() async throws(KVClientError) {
        release()
        guard let id = update({ $0.releasedLease }) else { return }
        try await client.release(lease: id)
        update { if $0.releasedLease == id { $0.releasedLease = nil } }
    }

    // MARK: - The lease

    private func acquire(resuming saved: Int64?, _ renewal: inout Task<Void, Never>?)
        async throws(KVClientError)
    {
        let start: ContinuousClock.Instant = .now
        let lease: (id: Int64, ttl: Int64, header: Etcd.ResponseHeader)
        if let saved {
            let response: Etcd.LeaseKeepAliveResponse? = try await ignoring(.refused(.notFound)) {
                () throws(KVClientError) in try await client.leaseKeepAlive(saved)
            }
            guard let response, response.ttl > 0 else { return update { $0.savedLease = nil } }
            lease = (saved, response.ttl, response.header)
        } else {
            let response = try await client.leaseGrant(ttlSeconds: ttlSeconds)
            lease = (response.id, response.ttl, response.header)
        }
        update {
            $0.acquire(lease.id, ttlSeconds: lease.ttl, requestedAt: start)
            $0.check(lease.header)
        }
        renewal?.cancel()
        renewal = Task(executorPreference: DedicatedExecutor.requests) {
            await self.renew(lease.id, ttlSeconds: lease.ttl)
        }
    }

    private func renew(_ id: Int64, ttlSeconds: Int64) async {
        var renewal = LeaseRenewal(client, lease: id, ttlSeconds: ttlSeconds)
        renewal.isWanted = { self.status.lease == id }
        let result = await renewal.run { attempt in
            switch attempt {
            case .answered(let response, let requestedAt):
                updateAndWake { $0.renew(id, response, requestedAt: requestedAt) }
            case .failed(let error): updateAndWake { $0.failRenewal(id, error, at: .now) }
            }
        }
        switch result {
        case .leaseEnded: noteLoss(ofLease: id)
        case .stopped: break
        // Only the client's shutdown is not retried. It ends `run` too.
        case .failed: wakeups.continuation.finish()
        }
    }

    private func revoke(_ id: Int64) async throws(KVClientError) {
        _ = try await ignoring(.refused(.notFound)) { () throws(KVClientError) in
            try await client.leaseRevoke(id)
        }
        update { if $0.releasedLease == id { $0.releasedLease = nil } }
    }

    // MARK: - Keys

    private func list(_ id: Int64) async throws(KVClientError) {
        let lease: Etcd.LeaseTimeToLiveResponse? = try await ignoring(.refused(.permissionDenied)) {
            () throws(KVClientError) in try await client.leaseTimeToLive(id, keys: readsKeys)
        }
        guard let lease else { return }
        update { state in
            if lease.ttl < 0 { state.lose(id) }
            for key in lease.keys { state.keys.discover(key, onLease: id) }
        }
    }

    private func read(_ keys: [[UInt8]]) async throws(KVClientError) {
        guard readsKeys else {
            return update { for key in keys { $0.keys.couldNotRead(key, nil, at: .now) } }
        }
        do throws(KVClientError) {
            let response: Etcd.TxnResponse = try await client.readTogether(keys.map(KeyRange.key))
            update { state in
                for (key, result) in zip(keys, response.responses) {
                    state.keys.didRead(
                        key, result.responseRange.kvs.first, revision: response.header.revision,
                        at: .now)
                }
                state.check(response.header)
            }
        } catch {
            guard error.isRejectionOfKey else { throw error }
            if keys.count == 1 { return update { $0.keys.couldNotRead(keys[0], error, at: .now) } }
            for key in keys { try await read([key]) }
        }
    }

    private func commit(_ write: DeclaredKeys.Write) async throws(KVClientError) {
        do throws(KVClientError) {
            if let rivals = write.rivals, let claim = write.declaration?.claim {
                guard try await claim(rivals) else { return }
            }
            update { $0.writeCount += 1 }
            let response: Etcd.TxnResponse = try await client.txn(write.transaction.request)
            update { state in
                if response.succeeded {
                    state.keys.didCommit(write, revision: response.header.revision)
                } else {
                    state.keys.reread(write.key)
                }
                state.check(response.header)
            }
        } catch {
            if error.kind == .refused(.notFound) { return update { $0.lose(write.lease) } }
            guard error.isRejectionOfKey else { throw error }
            update { $0.keys.wasRejected(write, error, at: .now) }
        }
    }

    private func ignoring<Response>(
        _ kind: KVClientError.Kind, _ request: () async throws(KVClientError) -> Response
    ) async throws(KVClientError) -> Response? {
        do throws(KVClientError) {
            return try await request()
        } catch {
            guard error.kind == kind else { throw error }
            return nil
        }
    }
}

extension KVClientError {
    /// Whether the store rejected this particular key, so that others may still succeed: because
    /// of a validation rule, a missing permission, the request's size or the quota.
    package var isRejectionOfKey: Bool {
        let kinds: [Kind] = [
            .refused(.invalidArgument), .refused(.permissionDenied), .refused(.resourceExhausted),
        ]
        return kinds.contains(kind) && !isLoginFailure
            && !matches(.tooManyRequests)
    }
}
