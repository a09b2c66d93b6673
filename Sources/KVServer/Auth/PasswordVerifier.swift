import KVCore
import NIOCore
import Replica

/// Hashes and verifies passwords on a `FairWorker`, because each takes tens of milliseconds. Use it
/// only on the event loop.
///
/// Turns alternate between user names and addresses, so neither one name from many machines nor many
/// names from one machine delay anybody else. Results are cached, so a fleet that sends one password,
/// right or wrong, costs one bcrypt.
final class PasswordVerifier {
    /// Paces a client that repeats a wrong password, as bcrypt would.
    private static let repeatedFailureDelay: TimeAmount = .milliseconds(60)

    private let loop: any EventLoop
    private let cost: Int
    private let worker: FairWorker<Void>
    private let cache: PasswordCache = PasswordCache()

    init(loop: any EventLoop, cost: Int) {
        (self.loop, self.cost) = (loop, cost)
        worker = FairWorker(loop: loop, makeState: {})
    }

    /// Whether no password job is pending.
    var isIdle: Bool { worker.isIdle }

    func close() { worker.close() }

    /// Verifies a user's password. The callback is not called if the client disconnects first.
    ///
    /// - Parameter hash: Empty if the user does not exist or has no password. That check takes the same
    ///   steps, so its time does not reveal which users exist.
    func verify(
        _ password: [UInt8], of user: [UInt8], hash: [UInt8], for call: DeferredRequest,
        _ response: @escaping (Bool) -> Void
    ) {
        let check: PasswordCache.Check = cache.check(password, of: user, hash: hash)
        let byteCount: Int = user.count + password.count
        if let isRight = cache.result(of: check) {
            guard !isRight else { return response(true) }
            let (cancellation, end) = call.beginJob(byteCount: byteCount)
            return loop.after(Self.repeatedFailureDelay) {
                end()
                if !cancellation.isCancelled { response(false) }
            }
        }
        run(for: user, call, byteCount: byteCount, answer: response) { [cache, cost] in
            // An earlier login may have had the same password while this one waited.
            if let isRight = cache.result(of: check) { return isRight }
            if hash.isEmpty { _ = Bcrypt.hash(password, cost: cost) }
            let isRight: Bool = Bcrypt.matches(password, hash)
            cache.insert(check, isRight: isRight)
            return isRight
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
        let host: String? = call.session.connection.remoteAddress?.ipAddress
        let address = UInt64(truncatingIfNeeded: host.hashValue)
        let name = UInt64(truncatingIfNeeded: user.hashValue)
        let clients: [ClientID] = [name, address].map {
            ClientID(group: $0, connection: name ^ address)
        }
        worker.submit(for: clients, unless: cancellation) { _ -> Output in
            work()
        } finish: { output in
            end()
            output.map(answer)
        }
    }
}
