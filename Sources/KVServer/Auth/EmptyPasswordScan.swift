import KVCore
import Logging
import NIOCore

/// Finds the users who can log in with an empty password, for the log and `kvctl doctor`. Use it
/// only on the event loop.
///
/// Each hash is tested once, on a separate thread, so that logins never wait for the scan.
final class EmptyPasswordScan {
    private static let interval = TimeAmount.seconds(1)

    private let replica: ReplicaLoop
    private let logger: Logger
    private lazy var thread = WorkThread<Void>(niceness: Node.bulkNiceness, makeState: {})
    /// Caches, for each hash, whether it matches the empty password.
    private var matches: [[UInt8]: Bool] = [:]
    private var scannedRevision = AuthState().revision
    private var found: [String] = []
    private var isScanning = false

    init(replica: ReplicaLoop, logger: Logger) {
        self.replica = replica
        self.logger = logger
        let scan = NIOLoopBound(self, eventLoop: replica.loop)
        replica.loop.execute { scan.value.scanPeriodically() }
    }

    /// The names of those users; nil until the latest auth revision has been scanned.
    var users: [String]? { scannedRevision == replica.auth.revision ? found : nil }

    private func scanPeriodically() {
        let scan = NIOLoopBound(self, eventLoop: replica.loop)
        replica.loop.scheduleTask(in: Self.interval) { scan.value.scanPeriodically() }
        guard !isScanning, users == nil else { return }
        isScanning = true
        thread.submit { [auth = replica.auth, known = matches, loop = replica.loop] _ in
            var matches: [[UInt8]: Bool] = [:]
            var names: [String] = []
            for name in auth.userNames {
                guard let hash = auth.user(name)?.passwordHash else { continue }
                let isEmpty = known[hash] ?? Bcrypt.matches([], hash)
                matches[hash] = isEmpty
                if isEmpty { names.append(String(decoding: name, as: UTF8.self)) }
            }
            loop.execute { [matches, names] in scan.value.finish(auth.revision, matches, names) }
        }
    }

    private func finish(_ revision: UInt64, _ matches: [[UInt8]: Bool], _ names: [String]) {
        if !Set(names).isSubset(of: found) {
            logger.warning(
                "users can log in with an empty password; reset each with `kvctl user passwd NAME`",
                metadata: ["users": "\(names.joined(separator: ","))"])
        }
        scannedRevision = revision
        self.matches = matches
        found = names
        isScanning = false
    }
}
