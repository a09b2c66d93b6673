import EtcdWire
import JSONCoding
import KVClient

/// A subscriber's status: the revision that it has applied, or why it failed to apply the latest
/// one.
public struct InstanceReport: Equatable, Sendable {
    /// The subscriber that reports.
    public var instance: InstanceIdentity
    /// The prefix or key that it reads.
    public var range: String
    /// The applied revision; 0 if there is none yet.
    public var revision: Int64 = 0
    /// Whether it has received staged values.
    public var isInRollout = false
    /// Why it failed to apply the latest configuration; empty after a success.
    public var refusal = ""

    /// The key that stores the status.
    var key: [UInt8] {
        ReservedKeys.instances + Array("\(instance.name)/\(range)".utf8)
    }

    var stored: [UInt8] {
        var members: [(String, JSON)] = [("revision", .integer(revision))]
        if isInRollout { members.append(("inRollout", .bool(true))) }
        if !refusal.isEmpty { members.append(("refusal", .string(refusal))) }
        if !instance.labels.isEmpty {
            let labels = instance.labels.sorted { $0.key < $1.key }
            members.append(("labels", .object(labels.map { ($0.key, .string($0.value)) })))
        }
        return Array(JSON.object(members).text.utf8)
    }

    init(instance: InstanceIdentity, range: String) {
        (self.instance, self.range) = (instance, range)
    }

    /// Parses a status; nil if the pair is not one.
    public init?(_ pair: Etcd.KeyValue) {
        guard pair.key.starts(with: ReservedKeys.instances) else { return nil }
        let name = String(
            decoding: pair.key.dropFirst(ReservedKeys.instances.count), as: UTF8.self)
        guard let slash = name.firstIndex(of: "/") else { return nil }
        self.init(
            instance: InstanceIdentity(name: String(name[..<slash])),
            range: String(name[name.index(after: slash)...]))
        var report = self
        var reader = JSONReader([UInt8](pair.value), maxDepth: 8)
        do throws(JSONReader.Fault) {
            try reader.readObject { (reader, name) throws(JSONReader.Fault) in
                switch String(decoding: name, as: UTF8.self) {
                case "revision":
                    report.revision =
                        Int64(String(decoding: try reader.readNumber(), as: UTF8.self)) ?? 0
                case "inRollout": report.isInRollout = try reader.readBool()
                case "refusal":
                    report.refusal = String(decoding: try reader.readString(), as: UTF8.self)
                case "labels":
                    try reader.readObject { (reader, label) throws(JSONReader.Fault) in
                        report.instance.labels[String(decoding: label, as: UTF8.self)] = String(
                            decoding: try reader.readString(), as: UTF8.self)
                    }
                default: try reader.skipValue()
                }
            }
        } catch {
            return nil
        }
        self = report
    }
}

/// Publishes a subscriber's status under a lease, so that it expires soon after the process stops.
public actor InstanceReports {
    /// The TTL of the lease.
    private static let lifeSeconds: Int64 = 15

    private let client: KVClient
    private var report: InstanceReport
    private var session: LeaseSession?
    private var keeper: Task<Void, Never>?
    /// A revision that was delivered to the subscriber, and the rollouts that contributed to it.
    private struct Given {
        var revision: Int64
        var rollouts: Set<GivenRollout>
    }
    /// The deliveries, oldest first. The first is the one in use.
    private var given: [Given] = []
    /// The rollouts that the subscriber has applied. A later failure is not attributed to them.
    private var accepted: Set<GivenRollout> = []
    /// Bounds the deliveries of a subscriber that never reports an applied revision.
    private static let maximumGiven = 1_000
    /// A lost failure report would let a bad rollout continue, so it is attempted this many times.
    private static let refusalTries = 10

    /// Creates a reporter.
    ///
    /// - Parameter range: the key prefix, which identifies the configuration to operators.
    public init(_ client: KVClient, of instance: InstanceIdentity, range: String) {
        self.client = client
        report = InstanceReport(instance: instance, range: range)
    }

    deinit { keeper?.cancel() }

    /// Records a delivery to the subscriber.
    ///
    /// - Parameter isNews: whether any value changed. If not, the subscriber has already applied
    ///   these values.
    func sees(_ revision: Int64, rollouts: Set<GivenRollout>, isNews: Bool) async {
        let isElsewhere = given.last.map { $0.rollouts != rollouts } ?? false
        if isNews || given.isEmpty {
            given.append(Given(revision: revision, rollouts: rollouts))
            if given.count > Self.maximumGiven { given.removeFirst() }
        } else {
            given[given.count - 1].rollouts = rollouts
        }
        // The subscriber may still be applying the previous delivery.
        guard !isNews, isElsewhere, given.count == 1, report.revision >= given[0].revision,
            report.refusal.isEmpty
        else { return }
        // Ignore a failure, because the next change reports the status again.
        try? await runs(revision)
    }

    /// Returns the rollouts that were delivered with a revision, and discards earlier deliveries.
    private func takeRollouts(at revision: Int64) -> Set<GivenRollout> {
        given.removeFirst(given.lastIndex { $0.revision <= revision } ?? 0)
        return given.first?.rollouts ?? []
    }

    /// Reports that the subscriber has applied a revision.
    public func runs(_ revision: Int64) async throws(KVClientError) {
        report.revision = revision
        report.refusal = ""
        accepted = takeRollouts(at: revision)
        report.isInRollout = !accepted.isEmpty
        try await tell()
    }

    /// Reports that the subscriber cannot apply a revision and keeps its previous configuration.
    /// The rollouts that were new in that revision stop, unless they continue on failure. Rollouts
    /// that it had already applied are not blamed for later changes.
    ///
    /// - Parameter revision: the revision that failed; by default, the latest delivered.
    public func refuses(
        _ reason: String, at revision: Int64 = .max
    ) async throws(KVClientError) {
        report.refusal = reason.isEmpty ? "no reason was given" : reason
        let rollouts = takeRollouts(at: revision)
        report.isInRollout = !rollouts.isEmpty
        let isLater = given.first.map { $0.revision > report.revision } ?? false
        let suspects = rollouts.subtracting(accepted)
        // A subscriber can also discover late that an applied configuration does not work.
        for rollout in suspects.isEmpty && !isLater ? rollouts : suspects {
            try await refuse(rollout)
        }
        try await tell()
    }

    private func refuse(_ rollout: GivenRollout) async throws(KVClientError) {
        let refusal = Refusal(rollout: rollout.revision, reason: report.refusal)
        let key = Rollout.refusalKey(rollout.prefix, instance: report.instance.name)
        var tries = 0
        while true {
            tries += 1
            do throws(KVClientError) {
                try await client.put(key, refusal.stored)
                return
            } catch {
                guard error.mayPass, tries < Self.refusalTries, !Task.isCancelled else {
                    throw error
                }
                try? await Task.sleep(for: .seconds(1))
            }
        }
    }

    /// Removes the status immediately. Call this when the subscriber shuts down.
    public func end() async {
        keeper?.cancel()
        try? await session?.end()
        session = nil
    }

    private func tell() async throws(KVClientError) {
        if let session {
            switch await session.state {
            case .active(let lease, _), .unsure(let lease, _):
                do throws(KVClientError) {
                    try await client.put(report.key, report.stored, lease: lease)
                } catch {
                    guard error.kind == .refused(.notFound) else { throw error }
                }
            case .idle, .lost, .reestablishing, .ended: break
            }
            // If the lease was lost, the session registers again with the latest status.
            return
        }
        let session = LeaseSession(client, ttlSeconds: Self.lifeSeconds) {
            [weak self] (client, lease) throws(KVClientError) in
            guard let report = await self?.report else { return }
            try await client.put(report.key, report.stored, lease: lease)
        }
        try await session.start()
        self.session = session
        keeper = Task { try? await session.run() }
    }
}
