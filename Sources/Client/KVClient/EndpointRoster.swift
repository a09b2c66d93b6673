/// A client's endpoints and the credentials for them, as its profile changes. It does no I/O.
///
/// A profile that shares no endpoint with the previous one may describe exchanged machines, or
/// another cluster. The previous endpoints then stay in use until a new one has served the client.
/// They keep their credentials, because another cluster's password must not reach them.
struct EndpointRoster {
    typealias Credentials = (user: KVClientUser?, tls: KVClientTLS)

    /// Every endpoint that the client has had, so that an index keeps its meaning.
    private(set) var all: [Endpoint]
    private(set) var credentials: Credentials
    private var listed: [Int]
    /// What was listed when a quorum last served the client at a listed endpoint.
    private var confirmed: [Int]
    private var lastServing: Int?
    private var previous: (endpoints: [Int], credentials: Credentials)?
    /// The profile's endpoints, if the client was made for others, such as one member's.
    private let unusedEndpoints: [Endpoint]?

    init(_ configuration: KVClientConfiguration) {
        all = configuration.endpoints.map {
            $0.secured(like: configuration.profileEndpoints ?? [], tls: configuration.tls)
        }
        credentials = (configuration.user, configuration.tls)
        listed = Array(all.indices)
        confirmed = listed
        let followsProfile: Bool = configuration.profileEndpoints == configuration.endpoints
        unusedEndpoints = followsProfile ? nil : configuration.profileEndpoints
    }

    /// The endpoints in use; never empty.
    var active: [Int] { previous.map { $0.endpoints + listed } ?? listed }

    /// The endpoints that the operator has added to the profile since it last led to the client's
    /// cluster. If that is gone, they name its successor. So do all that remain once the operator
    /// has removed the one in use, because the two edits may come in two steps.
    var declared: [Int] { listed.filter { !confirmed.contains($0) } }

    func credentials(for endpoint: Int) -> Credentials {
        guard let previous, previous.endpoints.contains(endpoint) else { return credentials }
        return previous.credentials
    }

    mutating func served(at endpoint: Int, provesQuorum: Bool) {
        guard listed.contains(endpoint) else { return }
        previous = nil
        guard provesQuorum else { return }
        confirmed = listed
        lastServing = endpoint
    }

    mutating func update(_ new: KVClientCredentials) {
        if let endpoints = new.endpoints {
            if let unusedEndpoints {
                guard Self.overlap(endpoints, unusedEndpoints) else { return }
            } else {
                list(endpoints)
            }
            // A profile without credentials may be half written.
            guard new.user != nil || new.tls != KVClientTLS() else { return }
        }
        credentials.user = new.user
        // Without any TLS setting, an endpoint without a scheme would change to plaintext.
        if let tls = new.tls, tls.isConfigured { credentials.tls = tls }
    }

    private mutating func list(_ endpoints: [Endpoint]) {
        precondition(!endpoints.isEmpty, "a client requires at least one endpoint")
        guard endpoints != listed.map({ all[$0] }) else { return }
        let proven = previous ?? (endpoints: listed, credentials: credentials)
        previous = Self.overlap(endpoints, proven.endpoints.map { all[$0] }) ? nil : proven
        for endpoint in endpoints where !all.contains(endpoint) { all.append(endpoint) }
        listed = endpoints.compactMap { all.firstIndex(of: $0) }
        if let lastServing, !listed.contains(lastServing) { confirmed = [] }
    }

    private static func overlap(_ first: [Endpoint], _ second: [Endpoint]) -> Bool {
        !Set(first.map(\.authority)).isDisjoint(with: second.map(\.authority))
    }
}
