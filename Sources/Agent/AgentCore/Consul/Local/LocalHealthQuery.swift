import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding
import NIOHTTP1

/// A read of `agent/health/service/`. Its status code shows the health of this node's instances to a
/// load balancer.
struct LocalHealthQuery {
    private let isByID: Bool
    let name: String
    private let wantsText: Bool

    /// Nil if the path, which is relative to `agent/`, is none of these routes.
    init?(_ path: String, _ request: ConsulRequest) throws(ConsulError) {
        let id: String? = path.suffix(after: "health/service/id/")
        guard let name = id ?? path.suffix(after: "health/service/name/") else { return nil }
        guard !name.isEmpty else {
            throw ConsulError(.badRequest, "Bad request: Missing name or ID after \(path)")
        }
        isByID = id != nil
        self.name = name
        let accepted: String = request.head.headers.first(name: "accept") ?? ""
        wantsText = request["format"].map { $0 == "text" } ?? accepted.hasPrefix("text/plain")
    }

    func response(from entries: [CatalogEntry]) -> HTTPReply {
        let selected = entries.filter { (isByID ? $0.id : $0.instance.service).exact == name.exact }
        let worst: ServiceInstance.Status? = selected.map(\.instance.status).max()
        let status: HTTPResponseStatus =
            switch worst {
            case .passing: .ok
            case .warning: .tooManyRequests
            case .critical, .maintenance: .serviceUnavailable
            case nil: .notFound
            }
        let reason: String =
            worst?.rawValue
            ?? (isByID ? "ServiceId \(name) not found" : "ServiceName \(name) Not Found")
        if wantsText { return HTTPReply(text: reason, status) }
        return HTTPReply(
            isByID ? Self.json(selected.first) : .array(selected.map(Self.json)), status)
    }

    private static func json(_ entry: CatalogEntry?) -> JSON {
        let checks: JSON? = entry.map { entry in
            .array(
                entry.serviceChecks.map { entry.node.json($0, of: entry) }
                    + entry.nodeChecks.filter { $0 != .serfHealth }.map { entry.node.json($0) })
        }
        return .object([
            ("AggregatedStatus", .string((entry?.instance.status ?? .critical).rawValue)),
            ("Service", entry?.serviceJSON ?? .null), ("Checks", checks ?? .null),
        ])
    }
}
