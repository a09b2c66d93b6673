import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletRaftCore

/// The random ID by which backups of different stores are told apart. The cluster ID cannot do that,
/// because members that start empty with the same settings get the same one again.
///
/// The first leader draws it. Members announce theirs in each `PeerEcho`, and adopt their leader's.
/// It is not in the log, so it needs no cluster version. A leader that has never learned it draws
/// another, which makes `snapshot save --keep` keep more backups, and never fewer.
final class StoreIdentity {
    enum File: DirectoryNumberFile {
        static let name: String = "store-id"
        static let magic: String = "MARTSID\n"
    }

    private let member: MemberID
    private let thread: DiskThread
    private let logger: Logger
    private var saved: DirectoryNumber<File>
    private var leader: MemberID?
    /// The latest announcement of each peer. That of a new leader can precede its first entries.
    private var announced: [MemberID: UInt64] = [:]
    var changed: () -> Void = {}

    /// Nil until a leader has supplied it.
    var id: UInt64? { saved.value == 0 ? nil : saved.value }

    init(of identity: DirectoryIdentity, directory: String, thread: DiskThread, logger: Logger) {
        member = identity.memberID
        saved = DirectoryNumber(of: identity, in: directory)
        self.thread = thread
        self.logger = logger
    }

    func leaderChanged(to leader: MemberID?) {
        self.leader = leader
        if leader == member {
            adopt(id ?? .random(in: 1 ... .max))
        } else if let id = leader.flatMap({ announced[$0] }) {
            adopt(id)
        }
    }

    func receive(_ id: UInt64, from peer: MemberID) {
        announced[peer] = id
        if peer == leader { adopt(id) }
    }

    private func adopt(_ new: UInt64) {
        guard new != id else { return }
        saved.set(new, savingOn: thread, logger: logger)
        changed()
    }
}
