import EtcdWire
import KVCore
import MartletJSONCoding
import MartletReplica
import MartletServiceProcess
import NIOCore
import NIOHTTP1

/// Serves `/version` and the health endpoints for probes and load balancers, as etcd 3.6 does.
///
/// `/health` and `/readyz` report whether the member serves linearizable reads. `/livez` and
/// `/health?serializable=true` report only whether it responds at all, because restarting members
/// does not help a cluster that has no leader.
struct HealthEndpoints {
    /// The checks of a probe, with etcd's names.
    private enum Check: String {
        case dataCorruption = "data_corruption"
        case serializableRead = "serializable_read"
        case linearizableRead = "linearizable_read"
        case nonLearner = "non_learner"
        // Martlet extensions.
        case diskSync = "disk_sync"
        case dataDirectory = "data_directory"
    }

    private let replica: ReplicaLoop
    private let host: HostMonitor
    private let detailsAccess: DetailsAccess

    init(replica: ReplicaLoop, host: HostMonitor, detailsAccess: DetailsAccess) {
        self.detailsAccess = detailsAccess
        self.replica = replica
        self.host = host
    }

    func register(at router: HTTPRouter) {
        router.on("/version") { _, exchange in
            let versions: [(String, JSON)] = ["etcdserver", "etcdcluster", "storage"].map {
                ($0, .string(Version.etcdAPI))
            }
            exchange.respond(.ok, JSON.object(versions).text + "\n")
        }
        // Tools that monitor Spring applications expect `/actuator/health`.
        for path in ["/health", "/actuator/health"] { router.on(path, serve: health) }
        registerProbe("/livez", [.serializableRead], at: router)
        registerProbe(
            "/readyz",
            [.dataCorruption, .serializableRead, .linearizableRead, .diskSync, .dataDirectory],
            at: router)
        // Unlike etcd's, a learner serves requests, so this check is not part of `/readyz`.
        register(.nonLearner, under: "/readyz", at: router)
    }

    // MARK: - /health

    private func health(_ request: HTTPRequest, _ exchange: HTTPExchange) {
        let isLocal = request["serializable"] == "true"
        let excluded = request.values("exclude")
        guard request["details"] != nil else {
            return checkHealth(isLocal: isLocal, excluding: excluded, for: exchange) { reason in
                respond(reason, nil, to: exchange)
            }
        }
        guard detailsAccess.allows(request, from: exchange.remoteAddress) else {
            let reason =
                "health details require a valid X-Api-Key header or an allowed client address"
            return exchange.respond(
                .forbidden, JSON.object([("error", .string(reason))]).text + "\n")
        }
        let asked = NIODeadline.now()
        run(.linearizableRead, for: exchange) { quorum in
            let took = NIODeadline.now() - asked
            let details = HealthDetails(
                replica.status, host.report, quorumFailure: quorum, quorumTook: took)
            guard isLocal else {
                let reason = knownFailure(isLocal: false, excluding: excluded)
                return respond(
                    reason ?? quorum.map(Self.reason(ofFailedRead:)), details.json, to: exchange)
            }
            checkHealth(isLocal: true, excluding: excluded, for: exchange) { reason in
                respond(reason, details.json, to: exchange)
            }
        }
    }

    /// Calls `done` with the reason why the member is unhealthy, or with nil.
    private func checkHealth(
        isLocal: Bool, excluding excluded: [String], for exchange: HTTPExchange,
        _ done: @escaping (String?) -> Void
    ) {
        if let reason = knownFailure(isLocal: isLocal, excluding: excluded) {
            return done(reason)
        }
        run(isLocal ? .serializableRead : .linearizableRead, for: exchange) { failure in
            done(failure.map(Self.reason(ofFailedRead:)))
        }
    }

    /// Returns a failure that is known without a read, using etcd's text where it has one.
    private func knownFailure(isLocal: Bool, excluding excluded: [String]) -> String? {
        let status = replica.status
        if let alarm = status.ownAlarms.first(where: { !excluded.contains($0.etcdName) }) {
            return "ALARM \(alarm.etcdName)"
        }
        if !isLocal, status.isDiskStalled { return "DISK STALLED" }
        if !isLocal, host.files.isMissing { return "DATA DIRECTORY MISSING" }
        return isLocal || status.leader != nil ? nil : "RAFT NO LEADER"
    }

    private static func reason(ofFailedRead failure: String) -> String { "RANGE ERROR:\(failure)" }

    private func respond(_ reason: String?, _ details: JSON?, to exchange: HTTPExchange) {
        var members: [(String, JSON)] = [
            ("health", .string(reason == nil ? "true" : "false")),
            ("reason", .string(reason ?? "")),
            ("status", .string(reason == nil ? "UP" : "DOWN")),
            ("timestamp", .string(WallClock.text)),
        ]
        if reason != nil { replica.requestCounts.healthFailures += 1 }
        if let details { members.append(("details", details)) }
        exchange.respond(
            reason == nil ? .ok : .serviceUnavailable, JSON.object(members).text + "\n")
    }

    // MARK: - /livez and /readyz

    /// Registers a probe, and a subpath for each of its checks.
    private func registerProbe(_ path: String, _ checks: [Check], at router: HTTPRouter) {
        router.on(path) { request, exchange in
            let excluded = request.values("exclude")
            var selected: [Check] = checks.filter { !excluded.contains($0.rawValue) }
            // The probe fails anyway, and the read would delay the reason until its timeout.
            if selected.contains(.diskSync), replica.status.isDiskStalled {
                selected.removeAll { $0 == .linearizableRead }
            }
            probe(selected, request["verbose"] != nil, exchange)
        }
        for check in checks { register(check, under: path, at: router) }
    }

    private func register(_ check: Check, under path: String, at router: HTTPRouter) {
        router.on(path + "/" + check.rawValue) { request, exchange in
            probe([check], request["verbose"] != nil, exchange)
        }
    }

    /// Runs the checks in order. The response lists each result if a check fails or `isVerbose` is
    /// set.
    private func probe(
        _ checks: [Check], _ isVerbose: Bool, _ exchange: HTTPExchange, output: String = "",
        hasFailed: Bool = false
    ) {
        guard let check = checks.first else {
            var body: String = hasFailed || isVerbose ? output : ""
            if !hasFailed { body += "ok\n" }
            return exchange.respond(
                hasFailed ? .serviceUnavailable : .ok, type: "text/plain; charset=utf-8", body,
                headers: [("x-content-type-options", "nosniff")])
        }
        run(check, for: exchange) { failure in
            let line = failure.map { "[-]\(check.rawValue) failed: \($0)\n" }
            probe(
                Array(checks.dropFirst()), isVerbose, exchange,
                output: output + (line ?? "[+]\(check.rawValue) ok\n"),
                hasFailed: hasFailed || failure != nil)
        }
    }

    // MARK: - Checks

    /// Runs one check and calls `done` with its failure, or with nil.
    private func run(
        _ check: Check, for exchange: HTTPExchange, _ done: @escaping (String?) -> Void
    ) {
        switch check {
        case .dataCorruption:
            let isOn = replica.status.ownAlarms.contains { $0.kind == .corrupt }
            done(isOn ? "alarm activated: CORRUPT" : nil)
        case .nonLearner: done(replica.status.isLearner ? "not supported for learner" : nil)
        case .diskSync:
            done(
                replica.status.isDiskStalled
                    ? "a write to the log has stalled; check the disk" : nil)
        case .dataDirectory: done(host.files.isMissing ? DirectoryMonitor.missingDirectory : nil)
        case .serializableRead: call(.probe, for: exchange, done)
        case .linearizableRead where replica.restoreGate.mode != .open:
            done(replica.restoreGate.notice)
        case .linearizableRead: call(.barrier, for: exchange, done)
        }
    }

    private func call(
        _ kind: ClientRequest.Kind, for exchange: HTTPExchange,
        _ done: @escaping (String?) -> Void
    ) {
        let call = replica.call(
            kind, [],
            for: ResponseCallback { result in
                switch result {
                case .success: done(nil)
                case .failure(let failure):
                    done(
                        failure.error == .useAnotherMember ? failure.detail : failure.error.message)
                }
            })
        exchange.clientDisconnected = { [replica] in replica.cancel(call) }
    }
}

extension MemberStatus {
    /// The alarms that affect this member. Another member's corruption alarm is excluded: only that
    /// member stops serving, and load balancers would otherwise remove every member.
    fileprivate var ownAlarms: [Alarm] {
        alarms.filter { $0.kind == .noSpace || $0.member == 0 || $0.member == id }
            + (isDiskFull ? [Alarm(member: id, kind: .noSpace)] : [])
    }
}

extension Alarm {
    fileprivate var etcdName: String {
        switch kind {
        case .noSpace: "NOSPACE"
        case .corrupt: "CORRUPT"
        }
    }
}
