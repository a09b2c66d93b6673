import EtcdWire
import KVCore
import MartletByteCoding
import MartletHTTP2
import MartletReplica
import NIOCore

/// Serves etcd's `Auth` service. The replica stores the users, but passwords and tokens are handled
/// here, so that no password enters the log or a peer message.
final class AuthRequests {
    private let replica: ReplicaLoop
    private let passwords: PasswordVerifier
    private let tokens: TokenAuthenticator
    private let audit: AccessAudit?
    private var failures: FailingLogins = FailingLogins()

    var failingUsers: [(name: String, count: UInt64)] { failures.users(at: replica.now) }

    init(
        replica: ReplicaLoop, passwords: PasswordVerifier, tokens: TokenAuthenticator,
        audit: AccessAudit?
    ) {
        self.audit = audit
        self.replica = replica
        self.passwords = passwords
        self.tokens = tokens
    }

    func received(_ message: [UInt8], _ method: RPCMethod, _ waiting: DeferredRequest) {
        let principal = waiting.principal
        var waiting = waiting
        do throws(EtcdError) {
            let fields = try AuthRequestFields(message)
            guard method != .authenticate else {
                return logIn(fields.first, fields.second, waiting)
            }
            waiting = waiting.logging(fields.first)
            switch method {
            case .authUserAdd:
                try addUser(fields, by: principal, waiting)
            case .authUserChangePassword:
                try changePassword(fields, by: principal, waiting)
            case .authStatus: submit(.status, message, by: principal, waiting)
            case .authUserGet: submit(.user, message, by: principal, waiting)
            case .authUserList: submit(.users, message, by: principal, waiting)
            case .authRoleGet: submit(.role, message, by: principal, waiting)
            case .authRoleList: submit(.roles, message, by: principal, waiting)
            default:
                guard let change = try AuthChange(method, fields) else {
                    preconditionFailure("\(method.path) is not an Auth method")
                }
                propose(change, by: principal, waiting)
            }
        } catch {
            waiting.fail(error)
        }
    }

    private func submit(
        _ call: AuthRequestKind, _ message: [UInt8], by principal: Principal?,
        _ waiting: DeferredRequest
    ) {
        waiting.submit(.auth(call), message, by: principal, to: replica, waiting.respond)
    }

    private func propose(_ change: AuthChange, by principal: Principal?, _ waiting: DeferredRequest)
    {
        var generator = SystemRandomNumberGenerator()
        let secret = (0..<AuthState.tokenSecretBytes).map { _ in generator.next() as UInt8 }
        submit(.change, AuthEntry(change, tokenSecret: secret).encode(), by: principal, waiting)
    }

    // MARK: - Passwords

    private func addUser(
        _ fields: AuthRequestFields, by principal: Principal?, _ waiting: DeferredRequest
    ) throws(EtcdError) {
        let name = fields.first
        guard !name.isEmpty else { throw .userNameEmpty }
        // Field 3 holds the options, whose only field is `no_password`.
        let options = try AuthRequestFields.hasFlag(fields.third)
        guard !options else {
            return propose(.addUser(name, passwordHash: nil), by: principal, waiting)
        }
        // etcd ignores `hashedPassword` here, which leaves the user with the empty password.
        guard !fields.second.isEmpty || fields.fourth.isEmpty else {
            let hash = try Self.decodeHash(fields.fourth)
            return propose(.addUser(name, passwordHash: hash), by: principal, waiting)
        }
        try hash(fields.second, by: principal, waiting) { .addUser(name, passwordHash: $0) }
    }

    /// As in etcd, `password` takes precedence over `hashedPassword`. Without either the stored
    /// hash is empty, and no password matches it.
    private func changePassword(
        _ fields: AuthRequestFields, by principal: Principal?, _ waiting: DeferredRequest
    ) throws(EtcdError) {
        let name = fields.first
        guard !fields.second.isEmpty else {
            let hash = try Self.decodeHash(fields.third)
            return propose(.changePassword(name, hash: hash), by: principal, waiting)
        }
        try hash(fields.second, by: principal, waiting) { .changePassword(name, hash: $0) }
    }

    private static func decodeHash(_ text: [UInt8]) throws(EtcdError) -> [UInt8] {
        guard let hash = Base64.decode(text) else {
            throw EtcdError(
                code: .invalidArgument,
                message: "martlet: hashedPassword is not base64; encode the bcrypt hash first")
        }
        return hash
    }

    /// Checks the client's permission, hashes a new password, and submits the change.
    private func hash(
        _ password: [UInt8], by principal: Principal?, _ waiting: DeferredRequest,
        _ change: @escaping ([UInt8]) -> AuthChange
    ) throws(EtcdError) {
        guard password.count <= Bcrypt.maximumBytes, !password.contains(0) else {
            throw EtcdError(
                code: .invalidArgument,
                message: """
                    martlet: a password must have at most \(Bcrypt.maximumBytes) bytes and no NUL
                    """)
        }
        waiting.submit(.auth(.permission), [], by: principal, to: replica) {
            [unowned self] result in
            guard case .success = result else { return waiting.respond(result) }
            passwords.hash(password, for: principal?.name ?? [], waiting) { [unowned self] hash in
                guard let hash else {
                    return waiting.fail(
                        EtcdError(
                            code: .internal, message: "martlet: bcrypt failed to hash the password")
                    )
                }
                propose(change(hash), by: principal, waiting)
            }
        }
    }

    // MARK: - Login

    private func logIn(_ name: [UInt8], _ password: [UInt8], _ waiting: DeferredRequest) {
        waiting.submit(.auth(.password), name, by: nil, to: replica, heldBytes: password.count) {
            [unowned self] result in
            switch result {
            case .failure: waiting.respond(result)
            case .success(let bytes):
                guard let record = PasswordRecord.decode(bytes) else {
                    preconditionFailure("the replica must respond with a password record")
                }
                logIn(name, password, record, waiting)
            }
        }
    }

    private func logIn(
        _ name: [UInt8], _ password: [UInt8], _ record: PasswordRecord, _ waiting: DeferredRequest
    ) {
        // Clients configured with a password accept this error and continue without a token.
        guard record.isAuthEnabled else { return waiting.fail(.authNotEnabled) }
        // Log only names of existing users. An unknown name may be a password typed into the wrong
        // field.
        let waiting = record.hash == nil ? waiting : waiting.logging(name)
        let hash: [UInt8] = record.hash ?? []
        passwords.verify(password, of: name, hash: hash, for: waiting) { [unowned self] isRight in
            let user: [UInt8] = record.hash == nil ? [] : name
            audit?.login(
                of: user, from: waiting.session.connection.remoteAddress, hasFailed: !isRight)
            guard isRight else {
                failures.add(user, at: replica.now)
                return waiting.fail(.authenticationFailed)
            }
            issueToken(name, authRevision: record.revision, waiting)
        }
    }

    private func issueToken(
        _ name: [UInt8], authRevision revision: UInt64, _ waiting: DeferredRequest
    ) {
        guard let token = tokens.token(for: name, authRevision: revision) else {
            return waiting.fail(
                EtcdError(
                    code: .unknown, message: "auth: token signing attempted with verify-only key"),
                detail: "--auth-token has no priv-key; add one to issue tokens")
        }
        var message = replica.status.header()
        WireWriter.appendString(2, token, to: &message)
        waiting.respond(.success(message))
    }
}

extension AuthChange {
    /// Creates the change for a request that carries no password. Returns nil for other methods.
    fileprivate init?(_ method: RPCMethod, _ fields: AuthRequestFields) throws(EtcdError) {
        switch method {
        case .authEnable: self = .enable
        case .authDisable: self = .disable
        case .authUserDelete: self = .deleteUser(fields.first)
        case .authUserGrantRole: self = .grantRole(fields.second, user: fields.first)
        case .authUserRevokeRole: self = .revokeRole(fields.second, user: fields.first)
        case .authRoleAdd: self = .addRole(fields.first)
        case .authRoleDelete: self = .deleteRole(fields.first)
        case .authRoleGrantPermission:
            guard fields.hasSecond else { throw .permissionNotGiven }
            self = .grantPermission(try Permission(decoding: fields.second), role: fields.first)
        case .authRoleRevokePermission:
            self = .revokePermission(
                key: fields.second, rangeEnd: fields.third, role: fields.first)
        default: return nil
        }
    }
}

extension DeferredRequest {
    /// Returns a copy whose loggable request contains only the name, and never a password.
    fileprivate func logging(_ name: [UInt8]) -> DeferredRequest {
        var waiting = self
        waiting.loggableRequest = []
        WireWriter.appendBytes(1, name[...], to: &waiting.loggableRequest)
        return waiting
    }
}
