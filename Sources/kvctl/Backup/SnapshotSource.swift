import ArgumentParser
import KVClient
import MartletClientCommand

/// Chooses the member that a snapshot is downloaded from.
///
/// A member that is cut off, or whose cluster was replaced by a restore, still serves a valid
/// snapshot of outdated data. A quorum must therefore confirm the member, unless the user accepts an
/// unconfirmed one. Once a member reports a fence, the remaining members of its cluster count as
/// fenced too, since the fence may not have reached them.
struct SnapshotSource {
    struct Options: ParsableArguments {
        @Flag(
            help: "Also use a fenced member, or one in a restore conflict, to recover its writes.")
        var allowFenced: Bool = false

        @Flag(
            inversion: .prefixedNo,
            help: """
                Whether a quorum must confirm that the member has every acknowledged write. \
                (default: yes, except with --allow-fenced)
                """)
        var requireQuorum: Bool?

        var acceptsUnconfirmed: Bool { allowFenced || requireQuorum == false }

        func validate() throws {
            guard allowFenced, requireQuorum == true else { return }
            throw ValidationError(
                "no quorum confirms a fenced member; omit --allow-fenced or --require-quorum")
        }
    }

    /// The member that a download comes from.
    struct Member {
        /// The index of its endpoint.
        let index: Int
        /// Whether a quorum has confirmed it.
        let isCurrent: Bool
    }

    let client: KVClient
    let options: Options

    /// Runs `download` on each endpoint in turn until it succeeds. A linearizable read at that
    /// endpoint shows that it has every acknowledged write. Among unconfirmed members, the one with
    /// the most writes comes first. Fenced members, and restored ones that reject clients, are skipped.
    ///
    /// - Parameter canRetry: false once part of a failed download has reached the reader.
    func first<Value>(canRetry: () -> Bool = { true }, _ download: (Member) async throws -> Value)
        async throws -> Value
    {
        var failure: (any Error)?
        func fail(_ error: any Error) {
            if let failure { Output.printError("\(Self.text(failure)); trying the next endpoint") }
            failure = error
        }
        func attempt(_ index: Int, warning: String?) async throws -> Value? {
            if let earlier = failure {
                fail(earlier)
                failure = nil
            }
            do {
                let value: Value = try await download(
                    Member(index: index, isCurrent: warning == nil))
                if let warning {
                    Output.printError("warning: \(client.endpoints[index]): \(warning)")
                }
                return value
            } catch let error as KVClientError
                where (error.isRetryable || error.kind == .refused(.aborted)) && canRetry()
            {
                fail(error)
                return nil
            }
        }

        /// Whether the member has every write that was acknowledged until now.
        func confirm(_ index: Int) async throws -> Bool {
            do throws(KVClientError) {
                _ = try await client.checkHealth(at: index)
                return true
            } catch {
                guard !ClusterExaminer.isLoginFailure(error) else { throw error }
                fail(error)
                return false
            }
        }

        var unconfirmed: [(index: Int, status: Etcd.StatusResponse)] = []
        var hasQuorum: Bool = false
        var lacksLogin: Bool = false
        var fences: [UInt64: String] = [:]
        for index in client.endpoints.indices {
            let status: Etcd.StatusResponse
            do throws(KVClientError) {
                status = try await client.status(at: index)
            } catch {
                guard error.isRetryable else { throw error }
                if error.isFromFencedMember {
                    fail(refusedLogin(error))
                } else {
                    fail(error)
                    if error.kind == .refused(.unavailable), client.configuration.user != nil {
                        lacksLogin = true
                    }
                }
                continue
            }
            if let notice = status.fenceNotice { fences[status.header.clusterID] = notice }
            if let exclusionReason = await exclusionReason(at: index, status, fences) {
                if !options.allowFenced {
                    fail(rejection(index, exclusionReason))
                } else if let value = try await attempt(index, warning: exclusionReason) {
                    return value
                }
            } else if status.leader != 0, try await confirm(index) {
                hasQuorum = true
                if let value = try await attempt(index, warning: nil) { return value }
            } else {
                unconfirmed.append((index, status))
            }
        }
        var isStaleOnly: Bool = false
        unconfirmed.sort { $0.status.raftAppliedIndex > $1.status.raftAppliedIndex }
        for (index, status) in unconfirmed {
            var warning: String? = fences[status.header.clusterID]
            if let notice = warning {
                guard options.allowFenced else {
                    fail(rejection(index, notice))
                    continue
                }
            } else if status.leader == 0, try await confirm(index) {
                // The read has waited for an election.
                hasQuorum = true
            } else {
                guard !hasQuorum else { continue }
                guard options.acceptsUnconfirmed else {
                    isStaleOnly = true
                    continue
                }
                failure = nil
                warning = """
                    \(status.leader == 0 ? "it has no leader" : "no quorum confirmed its state"), so \
                    the snapshot may lack recent writes; if the cluster still serves, add its other \
                    members to --endpoints
                    """
            }
            if let value = try await attempt(index, warning: warning) { return value }
        }
        if isStaleOnly || lacksLogin, !hasQuorum {
            throw Self.noQuorum(failure, lacksLogin: !isStaleOnly)
        }
        throw failure ?? CommandFailure.usage("no endpoint is configured; set --endpoints")
    }

    private static func noQuorum(_ last: (any Error)?, lacksLogin: Bool) -> CommandFailure {
        let text: String = """
            nothing was saved, because no quorum confirms that a member has every acknowledged \
            write; if the cluster still serves, add its other members to --endpoints. To keep what \
            a member has, write to a new file with --no-require-quorum
            """
        let login: String = """
            a password login needs a quorum too, so use root's client certificate and no user, or \
            stop the member and keep its data directory, which `kvctl snapshot restore` reads
            """
        return CommandFailure(
            lines: [last.map(Self.text), text, lacksLogin ? login : nil].compactMap(\.self))
    }

    private static func text(_ error: any Error) -> String {
        (error as? CommandFailure)?.text ?? "\(error)"
    }

    /// Explains why this member's data is not the data that clients are served; nil if it is.
    private func exclusionReason(
        at index: Int, _ status: Etcd.StatusResponse, _ fences: [UInt64: String]
    )
        async -> String?
    {
        if let notice = fences[status.header.clusterID] { return notice }
        // Both sides of a conflict report it, and one may still serve.
        guard let notice = status.restoreNotices.first else { return nil }
        return (try? await client.checkHealth(at: index)) == nil ? notice : nil
    }

    /// A fenced member cannot know whether a password is still valid.
    private func refusedLogin(_ error: KVClientError) -> CommandFailure {
        CommandFailure(
            """
            \(error.endpoint) was not saved, because a fenced member cannot check a password \
            (\(error.detail)); to recover its writes, pass --allow-fenced with root's client \
            certificate and no user, or stop it and keep its data directory, which `kvctl snapshot \
            restore` reads
            """)
    }

    private func rejection(_ index: Int, _ notice: String) -> CommandFailure {
        CommandFailure(
            """
            \(client.endpoints[index]) was not saved, because it is not part of a cluster that \
            serves clients (\(notice)); use that cluster's --endpoints, or save to a file with \
            --allow-fenced to recover stranded writes
            """)
    }
}
