import EtcdWire
import KVCore
import MartletHTTP2
import MartletReplica
import MartletSettings

/// Identifies the caller of each request and decides whether the member takes it, whichever protocol
/// brought it. Permissions are the replica's to check.
final class Admission {
    private let tokens: TokenAuthenticator
    private let requireLeader: RequireLeaderPolicy
    private let rateLimiter: RateLimiter?
    private let certificatesNameUsers: Bool

    init(
        tokens: TokenAuthenticator, requireLeader: RequireLeaderPolicy, rateLimiter: RateLimiter?,
        certificatesNameUsers: Bool
    ) {
        self.tokens = tokens
        self.requireLeader = requireLeader
        self.rateLimiter = rateLimiter
        self.certificatesNameUsers = certificatesNameUsers
    }

    /// Returns the user named by the client's certificate.
    func certificatePrincipal(of connection: GRPCServerConnection) -> Principal? {
        guard certificatesNameUsers, let name = connection.certificateName, !name.isEmpty
        else { return nil }
        // User names cannot be this long, and a log entry could not hold an arbitrarily long name.
        guard name.utf8.count <= AuthState.maximumNameBytes else { return .invalidToken }
        return Principal(name: Array(name.utf8), authRevision: .max)
    }

    /// Moves a connection to its user's share, for a body that arrives before its stream begins.
    func identify(_ account: ClientAccount, by token: String) {
        var last: TokenAuthenticator.CachedToken?
        account.assign(to: tokens.principal(of: token, last: &last).name)
    }

    /// Admits a new stream, and records its metadata in the session.
    @inline(__always)
    func admit(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: some ClientConnection
    ) throws(RequestFailure) {
        if head.requiresLeader {
            if requireLeader.rejectsNewStreams { throw requireLeader.rejection }
            if method.mayWaitLong { connection.session.leaderRequiredStreams.insert(stream) }
        }
        if let token = head.token {
            let session: ClientSession = connection.session
            session.record(tokens.principal(of: token, last: &session.lastToken), on: stream)
        }
        if let rejection = rateLimiter?.rejection(
            of: method, on: connection, by: connection.session.principal(on: stream))
        {
            throw rejection
        }
        if let reason = head.reason {
            let address: String = connection.remoteAddress?.text ?? ""
            connection.session.record(
                try Self.extras(reason: reason, head, from: address), on: stream)
        }
    }

    /// What the change history records of a manual change.
    @inline(never)
    private static func extras(reason: String, _ head: RequestHead, from address: String)
        throws(RequestFailure) -> EntryExtras
    {
        guard reason.utf8.count <= EntryExtras.maximumReasonBytes else {
            throw RequestFailure(.reasonTooLong(reason.utf8.count))
        }
        let author: String? =
            head.token == nil ? head.fields.first(name: ChangeOrigin.authorHeader) : nil
        let origin = ChangeOrigin(address: address, statedAuthor: author)
        var extras = EntryExtras(reason: Array(reason.utf8), address: Array(origin.text.utf8))
        if let header = head.fields.first(name: ChangeIdentity.header) {
            extras.identity = ChangeIdentity(header: header)
            guard extras.identity != nil else { throw RequestFailure(.malformedIdentity) }
        }
        return extras
    }

    /// Admits a message, unless the memory budget has no other way to slow its connection down.
    @inline(__always)
    func admitMessage(_ tag: StreamTag, of session: ClientSession) throws(RequestFailure) {
        guard session.account.isOverdrawn else { return }
        switch RequestRoute(tag.method) {
        case .keepAlive: if session.account.rejectsRenewals { throw .overdrawn }
        case .watch: throw .overdrawnWatch
        // A second message is ignored. An error would wrongly say that the first was not executed.
        case .replica, .auth, .valueCheck:
            if case .begun = UnaryStage(tag.number) { throw .overdrawn }
        case .local, .coordination, .healthWatch, .snapshot, nil: throw .overdrawn
        }
    }
}

extension EtcdError {
    fileprivate static let malformedIdentity = EtcdError(
        code: .invalidArgument,
        message: "martlet: the martlet-change metadata is malformed; send id=NUMBER, or omit it")

    fileprivate static func reasonTooLong(_ count: Int) -> EtcdError {
        EtcdError(
            code: .invalidArgument,
            message: """
                martlet: the reason has \(count) bytes, but the limit is \
                \(EntryExtras.maximumReasonBytes); shorten it or link to the details
                """)
    }
}
