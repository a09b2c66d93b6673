import EtcdMessages
import EtcdWire
import KVClient
import MartletSettings

/// Waits until every member has erased the values that the purges up to a revision have removed.
///
/// Each member repeats what its peers tell it, so one endpoint is enough, as behind a load balancer.
struct ErasureWait {
    /// A member that has not confirmed the erasure.
    struct Straggler: Equatable {
        let name: String
        let reason: String
    }

    private static let pause: Duration = .milliseconds(100)

    private let client: KVClient
    private let revision: Int64

    /// Call it after the last purge.
    init(_ client: KVClient, revision: Int64) {
        self.client = client
        self.revision = revision
    }

    /// Returns the members that are left when the time is over.
    func run(for limit: Duration) async throws -> [Straggler] {
        let deadline: ContinuousClock.Instant = .now + limit
        var progress = ProgressLine()
        defer { progress.finish() }
        var knowledge = Knowledge(revision: revision)
        var list: Etcd.MemberListResponse = try await client.memberList()
        while true {
            knowledge.current.insert(list.header.memberID)
            for status in await statuses(preferring: knowledge.current)
            where status.header.clusterID == list.header.clusterID {
                knowledge.add(status)
            }
            let left: [Straggler] = list.members.compactMap { member in
                let name: String = member.name.isEmpty ? String(member.id, radix: 16) : member.name
                return knowledge.obstacle(of: member).map { Straggler(name: name, reason: $0) }
            }
            if left.isEmpty || .now >= deadline { return left }
            progress.show("waiting for \(Words.list(left.map(\.name))) to erase the values")
            try await Task.sleep(for: Self.pause)
            list = (try? await client.memberList()) ?? list
        }
    }

    /// Asks the endpoints concurrently, and waits for no others once one of these has responded.
    private func statuses(preferring members: Set<UInt64>) async -> [Etcd.StatusResponse] {
        await withTaskGroup(of: Etcd.StatusResponse?.self) { [client] group in
            for index in client.endpoints.indices {
                group.addTask { try? await client.status(at: index) }
            }
            defer { group.cancelAll() }
            var responses: [Etcd.StatusResponse] = []
            for await case let status? in group {
                responses.append(status)
                if members.contains(status.header.memberID) { break }
            }
            return responses
        }
    }

    /// What the responses so far have shown.
    struct Knowledge {
        let revision: Int64
        /// The members that have served a linearizable read since the purges.
        var current: Set<UInt64> = []
        /// An index at or after the purges. They have no revision of their own, so a member that has
        /// yet to apply them may already claim theirs.
        private var index: UInt64?
        private var reports: [UInt64: MemberDetails.Erasure] = [:]
        private var connected: Set<UInt64> = []

        init(revision: Int64) { self.revision = revision }

        mutating func add(_ status: Etcd.StatusResponse) {
            let details: MemberDetails = status.report
            if index == nil, current.contains(status.header.memberID) {
                index = status.raftAppliedIndex
            }
            connected = Set(details.peers.filter { $0.roundTripMicroseconds != nil }.map(\.id))
            connected.insert(status.header.memberID)
            let own: [(UInt64, MemberDetails.Erasure?)] = [
                (status.header.memberID, details.erasure)
            ]
            for case (let member, let report?) in own + details.peers.map({ ($0.id, $0.erasure) })
            where !isDone(member) {
                reports[member] = report
            }
        }

        private func isDone(_ member: UInt64) -> Bool {
            guard let index, let report = reports[member] else { return false }
            return report.appliedIndex >= index && report.revision >= revision
                && !report.keepsYieldedFiles
        }

        /// Why a member is not known to have erased the values, or nil if it is.
        func obstacle(of member: Etcd.Member) -> String? {
            guard !isDone(member.id) else { return nil }
            guard connected.contains(member.id) else {
                // It may have the files of a restore.
                return member.clientUrls.isEmpty
                    ? "it has never started; start it, or remove it" : "it does not respond"
            }
            guard let report = reports[member.id] else {
                return "it cannot confirm an erasure until all members run 0.12.0 or later"
            }
            if report.keepsYieldedFiles {
                return
                    "a restore has left a copy of the data; delete yielded-* in its data directory"
            }
            if report.isDiskFull { return "its disk is full" }
            return report.appliedIndex < index ?? .max
                ? "it is behind its cluster" : "it is still replacing its files"
        }
    }
}
