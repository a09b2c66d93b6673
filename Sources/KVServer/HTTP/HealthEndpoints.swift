import EtcdWire
import JSONCoding
import KVCore
import NIOCore
import NIOHTTP1
import Replica
import ServiceProcess

/// `/version` and what probes and load balancers ask, answered as etcd 3.6 does.
///
/// `/health` and `/readyz` say whether the member serves linearizable reads, `/livez` and
/// `/health?serializable=true` whether it serves at all: a cluster without a leader isn't helped by
/// restarting its members.
struct HealthEndpoints {
    /// What etcd's probes call their parts.
    private enum Check: String {
        case dataCorruption = "data_corruption"
        case serializableRead = "serializable_read"
        case linearizableRead = "linearizable_read"
        /// Not in etcd.
        case diskSync = "disk_sync"
    }

    private let replica: ReplicaLoop
    private let host: HostWatch
    private let detailsAccess: DetailsAccess

    init(replica: ReplicaLoop, host: HostWatch, detailsAccess: DetailsAccess) {
        self.detailsAccess = detailsAccess
        self.replica = replica
        self.host = host
    }

    func register(at router: HTTPRouter) {
        router.on("/version") { _, exchange in
            let version = Version.etcdAPI
            exchange.respond(
                .ok, "{\"etcdserver\":\"\(version)\",\"etcdcluster\":\"\(version)\"}\n")
        }
        // Where Spring's applications have it, and tools look for it.
        for path in ["/health", "/actuator/health"] { router.on(path, serve: health) }
        registerProbe("/livez", [.serializableRead], at: router)
        registerProbe(
            "/readyz", [.dataCorruption, .serializableRead, .linearizableRead, .diskSync],
            at: router)
    }

    // MARK: - /health

    private func health(_ request: HTTPRequest, _ exchange: HTTPExchange) {
        let isLocal = request["serializable"] == "true"
        let excluded = request.values("exclude")
        guard request["details"] != nil else {
            return judge(isLocal: isLocal, excluding: excluded, for: exchange) { reason in
                respond(reason, nil, to: exchange)
            }
        }
        guard detailsAccess.allows(request, from: exchange.remoteAddress) else {
            let reason =
                "details need the header X-Api-Key with the key, or an address that may see them"
            return exchange.respond(
                .forbidden, JSON.object([("error", .string(reason))]).text + "\n")
        }
        let asked = NIODeadline.now()
        run(.linearizableRead, for: exchange) { quorum in
            let took = NIODeadline.now() - asked
            let details = HealthDetails(
                replica.status, host.report, quorumFailure: quorum, quorumTook: took)
            guard isLocal else {
                let reason = standingReason(isLocal: false, excluding: excluded)
                return respond(
                    reason ?? quorum.map(Self.reason(ofFailedRead:)), details.json, to: exchange)
            }
            judge(isLocal: true, excluding: excluded, for: exchange) { reason in
                respond(reason, details.json, to: exchange)
            }
        }
    }

    /// Finds the reason why the member is unhealthy, or nil.
    private func judge(
        isLocal: Bool, excluding excluded: [String], for exchange: HTTPExchange,
        _ done: @escaping (String?) -> Void
    ) {
        if let reason = standingReason(isLocal: isLocal, excluding: excluded) {
            return done(reason)
        }
        run(isLocal ? .serializableRead : .linearizableRead, for: exchange) { failure in
            done(failure.map(Self.reason(ofFailedRead:)))
        }
    }

    /// What is known to be wrong without a read, in etcd's words where it has some.
    private func standingReason(isLocal: Bool, excluding excluded: [String]) -> String? {
        let status = replica.status
        if let alarm = status.ownAlarms.first(where: { !excluded.contains($0.etcdName) }) {
            return "ALARM \(alarm.etcdName)"
        }
        if !isLocal, status.isDiskStalled { return "DISK STALLED" }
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
        if let details { members.append(("details", details)) }
        exchange.respond(
            reason == nil ? .ok : .serviceUnavailable, JSON.object(members).text + "\n")
    }

    // MARK: - /livez and /readyz

    /// A probe with its parts, each of which has a path of its own as well.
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
        for check in checks {
            router.on(path + "/" + check.rawValue) { request, exchange in
                probe([check], request["verbose"] != nil, exchange)
            }
        }
    }

    /// Runs the checks one after the other, and tells of each if one fails or the client wants to know.
    private func probe(
        _ checks: [Check], _ isVerbose: Bool, _ exchange: HTTPExchange, told: String = "",
        hasFailed: Bool = false
    ) {
        guard let check = checks.first else {
            return exchange.respond(
                hasFailed ? .serviceUnavailable : .ok, type: "text/plain; charset=utf-8",
                (hasFailed || isVerbose ? told : "") + (hasFailed ? "" : "ok\n"),
                headers: [("x-content-type-options", "nosniff")])
        }
        run(check, for: exchange) { failure in
            let line = failure.map { "[-]\(check.rawValue) failed: \($0)\n" }
            probe(
                Array(checks.dropFirst()), isVerbose, exchange,
                told: told + (line ?? "[+]\(check.rawValue) ok\n"),
                hasFailed: hasFailed || failure != nil)
        }
    }

    // MARK: - Checks

    /// Calls back with nil, or with what is wrong.
    private func run(
        _ check: Check, for exchange: HTTPExchange, _ done: @escaping (String?) -> Void
    ) {
        switch check {
        case .dataCorruption:
            let isOn = replica.status.ownAlarms.contains { $0.kind == .corrupt }
            done(isOn ? "alarm activated: CORRUPT" : nil)
        case .diskSync:
            done(
                replica.status.isDiskStalled
                    ? "a write to the log has stalled; check the disk" : nil)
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
            for: AnswerCallback { result in
                switch result {
                case .success: done(nil)
                case .failure(let failure): done(failure.error.message)
                }
            })
        exchange.clientLeft = { [replica] in replica.cancel(call) }
    }
}

extension MemberStatus {
    /// Alarms that concern this member. Where another one's data differs, only that one serves nothing;
    /// load balancers would take all of them away.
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
