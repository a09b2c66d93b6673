/// A way to divide a Consul datacenter, such as namespaces. The agent has only the default scope.
/// If it ignored another one, teams would overwrite each other's keys and services.
struct ConsulScope: Sendable {
    static let all: [ConsulScope] = [
        ConsulScope("ns", field: "namespace", header: "x-consul-namespace"),
        ConsulScope("partition", field: "partition", header: "x-consul-partition"),
        ConsulScope("peer", field: "peername"),
        ConsulScope("sameness-group", field: "samenessgroup"),
    ]

    private let parameter: String
    /// The normalized name of the property in a request body.
    let field: String
    private let header: String?

    private init(_ parameter: String, field: String, header: String? = nil) {
        self.parameter = parameter
        self.field = field
        self.header = header
    }

    /// Rejects a request whose query or headers select another scope than the default.
    static func check(_ request: ConsulRequest) throws(ConsulError) {
        for scope in all {
            let headers: [String] = scope.header.map { request.head.headers[$0] } ?? []
            for name in request.values(scope.parameter) + headers { try scope.check(name) }
        }
    }

    func check(_ name: String?) throws(ConsulError) {
        guard let name, !name.isEmpty, name != "default" || header == nil else { return }
        throw ConsulError(
            .badRequest,
            "Bad request: kvagent has no namespaces, partitions or peers; remove \(parameter)=\(name)"
        )
    }
}
