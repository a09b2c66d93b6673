import Crypto
import KVCore
import NIOCore
import Replica
import Synchronization

/// Hashes and verifies passwords on a `FairWorker`, because each takes tens of milliseconds. Use it
/// only on the event loop.
///
/// Addresses take turns, and within each the users that it names, so that an attacker who guesses a
/// password delays nobody else. A correct password is cached, so a burst of logins as one user
/// costs one bcrypt.
final class PasswordVerifier {
    private let cost: Int
    private let worker: FairWorker<Void>
    private let cache: PasswordCache = PasswordCache()

    init(loop: any EventLoop, cost: Int) {
        self.cost = cost
        worker = FairWorker(loop: loop, makeState: {})
    }

    /// Whether no password job is pending.
    var isIdle: Bool { worker.isIdle }

    func close() { worker.close() }

    /// Verifies a user's password. The callback is not called if the client disconnects first.
    func verify(
        _ password: [UInt8], of user: [UInt8], hash: [UInt8], for call: DeferredRequest,
        _ response: @escaping (Bool) -> Void
    ) {
        guard !cache.contains(password, of: user, hash: hash) else { return response(true) }
        run(for: user, call, byteCount: password.count, answer: response) { [cache] in
            // An earlier login may have cached the password while this one waited.
            if cache.contains(password, of: user, hash: hash) { return true }
            guard Bcrypt.matches(password, hash) else { return false }
            cache.insert(password, of: user, hash: hash)
            return true
        }
    }

    /// Hashes a new password. The callback receives nil if bcrypt fails.
    func hash(
        _ password: [UInt8], for user: [UInt8], _ call: DeferredRequest,
        _ response: @escaping ([UInt8]?) -> Void
    ) {
        run(for: user, call, byteCount: password.count, answer: response) { [cost] in
            Bcrypt.hash(password, cost: cost)
        }
    }

    private func run<Output: Sendable>(
        for user: [UInt8], _ call: DeferredRequest, byteCount: Int,
        answer: @escaping (Output) -> Void,
        _ work: @escaping @Sendable () -> Output
    ) {
        let (cancellation, end) = call.beginJob(byteCount: byteCount)
        let group: UInt64 = call.session.account.id.group
        let client: ClientID = ClientID(
            group: group, connection: UInt64(truncatingIfNeeded: user.hashValue) ^ group)
        worker.submit(for: client, unless: cancellation) { _ -> Output in
            work()
        } finish: { output in
            end()
            output.map(answer)
        }
    }
}

/// A cache of verified passwords, stored as HMACs whose key never leaves this process.
private final class PasswordCache: Sendable {
    private static let maxCount: Int = 65_536

    private let key: SymmetricKey = SymmetricKey(size: .bits256)
    /// For each user, the bcrypt hash that the password matched, and the password's HMAC.
    private let entries: Mutex<BoundedCache<[UInt8], (hash: [UInt8], code: [UInt8])>> = Mutex(
        BoundedCache(capacity: maxCount))

    func contains(_ password: [UInt8], of user: [UInt8], hash: [UInt8]) -> Bool {
        guard let entry = entries.withLock({ $0.value(for: user) }), entry.hash == hash else {
            return false
        }
        return Secrets.areEqual(entry.code[...], code(for: password)[...])
    }

    func insert(_ password: [UInt8], of user: [UInt8], hash: [UInt8]) {
        let code: [UInt8] = code(for: password)
        entries.withLock { $0.insert((hash, code), for: user) }
    }

    private func code(for password: [UInt8]) -> [UInt8] {
        Array(HMAC<SHA256>.authenticationCode(for: password, using: key))
    }
}
