import Glibc
import KVCore
import MartletReplica
import NIOCore
import Synchronization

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
    /// Only sleeps, for names without a password. Anybody can invent those, so they get no turns of
    /// `worker`. Started on first use, because it costs a thread and three descriptors.
    private var decoy: FairWorker<Void>?
    private let checkTime = CheckTime()
    private let cache = PasswordCache()

    init(loop: any EventLoop, cost: Int) {
        self.loop = loop
        self.cost = cost
        worker = FairWorker(loop: loop, makeState: {})
    }

    /// Whether no password job is pending.
    var isIdle: Bool { worker.isIdle }

    func close() {
        worker.close()
        decoy?.close()
    }

    /// Verifies a user's password. The callback is not called if the client disconnects first.
    ///
    /// - Parameter hash: Empty if the user does not exist or has no password. That check takes as long,
    ///   and is cached in the same way.
    func verify(
        _ password: [UInt8], of user: [UInt8], hash: [UInt8], for call: DeferredRequest,
        _ response: @escaping (Bool) -> Void
    ) {
        // bcrypt would reject it without any work.
        let hash: [UInt8] = password.contains(0) ? [] : hash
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
        let worker: FairWorker<Void> = hash.isEmpty ? startedDecoy() : worker
        run(on: worker, for: user, call, byteCount: byteCount, answer: response) {
            [cache, cost, checkTime] in
            // An earlier login may have had the same password while this one waited.
            if let isRight = cache.result(of: check) { return isRight }
            if hash.isEmpty { checkTime.sleep(cost: cost) }
            let isRight: Bool =
                !hash.isEmpty && checkTime.measure { Bcrypt.matches(password, hash) }
            cache.insert(check, isRight: isRight)
            return isRight
        }
    }

    /// Hashes a new password. The callback receives nil if bcrypt fails.
    func hash(
        _ password: [UInt8], for user: [UInt8], _ call: DeferredRequest,
        _ response: @escaping ([UInt8]?) -> Void
    ) {
        run(on: worker, for: user, call, byteCount: password.count, answer: response) { [cost] in
            Bcrypt.hash(password, cost: cost)
        }
    }

    private func startedDecoy() -> FairWorker<Void> {
        let started: FairWorker<Void> = decoy ?? FairWorker(loop: loop, makeState: {})
        decoy = started
        return started
    }

    private func run<Output: Sendable>(
        on worker: FairWorker<Void>, for user: [UInt8], _ call: DeferredRequest, byteCount: Int,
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

/// The duration of the latest password check.
private final class CheckTime: Sendable {
    private let nanoseconds: Atomic<Int64> = Atomic(0)

    func measure(_ check: () -> Bool) -> Bool {
        let start: NIODeadline = .now()
        defer { nanoseconds.store((NIODeadline.now() - start).nanoseconds, ordering: .relaxed) }
        return check()
    }

    /// Blocks the thread for that long.
    func sleep(cost: Int) {
        let known: Int64 = nanoseconds.load(ordering: .relaxed)
        if known > 0 {
            usleep(UInt32(clamping: known / 1_000))
        } else {
            _ = measure { Bcrypt.hash([], cost: cost) != nil }
        }
    }
}
