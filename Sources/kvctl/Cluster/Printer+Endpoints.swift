import EtcdWire
import KVClient
import MartletJSONCoding
import MartletSettings

/// The result of one endpoint's health check.
struct EndpointHealth {
    /// The client URL, or the peer URL of a member that has none yet.
    let name: String
    let result: Result<Duration, KVClientError>
    /// Known for a healthy endpoint among several.
    var clusterID: UInt64?

    /// Fails the healthy endpoints if they belong to different clusters: a client with this list
    /// would read and write different data depending on its connection.
    static func requiringOneCluster(_ checks: [EndpointHealth]) -> [EndpointHealth] {
        guard Set(checks.compactMap(\.clusterID)).count > 1 else { return checks }
        return checks.map { check in
            guard let id = check.clusterID else { return check }
            let error = KVClientError(
                .refused(.failedPrecondition), endpoint: check.name,
                cause:
                    "the endpoints belong to different clusters, this one to \(String(id, radix: 16))",
                remedy: "check --endpoints, and run kvctl doctor on each")
            return EndpointHealth(name: check.name, result: .failure(error))
        }
    }

    var isHealthy: Bool {
        switch result {
        case .success: true
        case .failure: false
        }
    }
}

extension EndpointHealth {
    init(endpoint: Endpoint, result: Result<Duration, KVClientError>) {
        self.init(name: endpoint.description, result: result)
    }
}

extension Printer {
    func health(_ checks: [EndpointHealth]) -> [UInt8] {
        switch format {
        case .simple:
            var text = TextBuilder()
            for check in checks {
                switch check.result {
                case .success(let took):
                    text.line(
                        "\(check.name) is healthy: "
                            + "successfully committed proposal: took = \(Self.goText(took))")
                case .failure: text.line("\(check.name) is unhealthy")
                }
            }
            return text.bytes
        case .table:
            var table = Table(["ENDPOINT", "HEALTH", "TOOK", "ERROR"])
            for check in checks {
                switch check.result {
                case .success(let took):
                    table.add([check.name, "true", Self.goText(took), ""])
                case .failure(let error):
                    table.add([check.name, "false", "", error.cause])
                }
            }
            return Array(table.text.utf8)
        case .json: return jsonLine(.array(checks.map(Self.json)))
        }
    }

    private static func json(_ check: EndpointHealth) -> JSON {
        switch check.result {
        case .success(let took):
            .object([
                ("endpoint", .string(check.name)), ("health", .bool(true)),
                ("took", .string(goText(took))),
            ])
        case .failure(let error):
            .object([
                ("endpoint", .string(check.name)), ("health", .bool(false)),
                ("error", .string(error.description)),
            ])
        }
    }

    func status(_ responses: [(endpoint: Endpoint, status: Etcd.StatusResponse)]) -> [UInt8] {
        if showsFields {
            return responses.flatMap { endpoint, status in
                Fields.of(status.header) {
                    $0.add([
                        "Version": Fields.quoted(status.version.utf8), "DBSize": status.dbSize,
                        "Leader": status.leader, "IsLearner": status.isLearner,
                        "RaftIndex": status.raftIndex, "RaftTerm": status.raftTerm,
                        "RaftAppliedIndex": status.raftAppliedIndex,
                        "Errors": "[\(status.errors.joined(separator: " "))]",
                        "Endpoint": Fields.quoted(endpoint.description.utf8),
                    ])
                    $0.endItem()
                }
            }
        }
        switch format {
        case .json: return jsonLine(.array(responses.map { Self.json($0.endpoint, $0.status) }))
        case .simple:
            var text = TextBuilder()
            for (endpoint, status) in responses {
                text.line(Array(statusRow(endpoint, status).joined(separator: ", ").utf8))
            }
            return text.bytes
        case .table:
            var table = Table([
                "ENDPOINT", "ID", "VERSION", "DB SIZE", "IS LEADER", "IS LEARNER", "RAFT TERM",
                "RAFT INDEX", "RAFT APPLIED INDEX", "ERRORS", "IN USE", "QUOTA", "RELEASE",
                "CLUSTER VERSION",
            ])
            for (endpoint, status) in responses {
                let quota =
                    switch status.dbSizeQuota {
                    case 0: "unknown"
                    case .max, ..<0: "none"
                    case let bytes: Self.size(bytes)
                    }
                let details: MemberDetails = status.report
                table.add(
                    statusRow(endpoint, status) + [
                        Self.size(status.dbSizeInUse), quota, details.release ?? "unknown",
                        details.clusterVersion.map { "\($0)" } ?? "unknown",
                    ])
            }
            return Array(table.text.utf8)
        }
    }

    private func statusRow(_ endpoint: Endpoint, _ status: Etcd.StatusResponse) -> [String] {
        [
            endpoint.description, String(status.header.memberID, radix: 16), status.version,
            Self.size(status.dbSize),
            "\(status.leader != 0 && status.leader == status.header.memberID)",
            "\(status.isLearner)", "\(status.raftTerm)", "\(status.raftIndex)",
            "\(status.raftAppliedIndex)", status.errors.joined(separator: ", "),
        ]
    }

    private static func json(_ endpoint: Endpoint, _ status: Etcd.StatusResponse) -> JSON {
        let content = JSONObject {
            $0.add("header", json(status.header))
            $0.add("version", .string(status.version))
            $0.add("dbSize", status.dbSize)
            $0.add("leader", status.leader)
            $0.add("raftIndex", status.raftIndex)
            $0.add("raftTerm", status.raftTerm)
            $0.add("raftAppliedIndex", status.raftAppliedIndex)
            if !status.errors.isEmpty { $0.add("errors", .array(status.errors.map(JSON.string))) }
            $0.add("dbSizeInUse", status.dbSizeInUse)
            if status.isLearner { $0.add("isLearner", .bool(true)) }
            $0.add("dbSizeQuota", status.dbSizeQuota)
            let details: MemberDetails = status.report
            if let version = details.version { $0.add("martletVersion", .string(version)) }
            if let commit = details.commit { $0.add("martletCommit", .string(commit)) }
            if let version = details.clusterVersion { $0.add("clusterVersion", version) }
        }
        return .object([("Endpoint", .string(endpoint.description)), ("Status", content.json)])
    }

    func hashes(_ responses: [(Endpoint, Etcd.HashKVResponse)]) -> [UInt8] {
        if showsFields {
            return responses.flatMap { endpoint, response in
                Fields.of(response.header) {
                    $0.add([
                        "Endpoint": Fields.quoted(endpoint.description.utf8), "Hash": response.hash,
                        "HashRevision": response.hashRevision,
                    ])
                    $0.endItem()
                }
            }
        }
        switch format {
        case .json: return jsonLine(.array(responses.map { Self.json($0.0, $0.1) }))
        case .simple:
            var text = TextBuilder()
            for (endpoint, response) in responses {
                text.line("\(endpoint), \(response.hash), \(response.hashRevision)")
            }
            return text.bytes
        case .table:
            var table = Table(["ENDPOINT", "HASH", "HASH REVISION"])
            for (endpoint, response) in responses {
                table.add([endpoint.description, "\(response.hash)", "\(response.hashRevision)"])
            }
            return Array(table.text.utf8)
        }
    }

    private static func json(_ endpoint: Endpoint, _ response: Etcd.HashKVResponse) -> JSON {
        let content = JSONObject {
            $0.add("header", json(response.header))
            $0.add("hash", UInt64(response.hash))
            $0.add("compact_revision", response.compactRevision)
            $0.add("hash_revision", response.hashRevision)
        }
        return .object([("Endpoint", .string(endpoint.description)), ("HashKV", content.json)])
    }

    /// A size as etcdctl prints it: two digits below 10, powers of 1000.
    static func size(_ byteCount: Int64) -> String {
        guard byteCount >= 10 else { return "\(byteCount) B" }
        var value = Double(byteCount)
        var unit = 0
        let units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"]
        while value >= 1_000 {
            value /= 1_000
            unit += 1
        }
        let tenths = (value * 10 + 0.5).rounded(.down)
        return tenths < 100 && unit > 0
            ? "\(Int(tenths) / 10).\(Int(tenths) % 10) \(units[unit])"
            : "\(Int((value + 0.5).rounded(.down))) \(units[unit])"
    }

    /// A duration in Go's format: `1.234567ms`.
    static func goText(_ duration: Duration) -> String {
        GoDuration.text(nanoseconds: TimeParts.nanoseconds(duration))
    }
}

enum TimeParts {
    static func nanoseconds(_ duration: Duration) -> Int64 {
        let (seconds, attoseconds) = duration.components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}
