import EtcdWire
import Logging
import MartletByteCoding
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import MartletServiceProcess
import NIOCore

/// A member's `RestoreOrigin`, sent on a separate peer connection.
///
/// Layout: the record, then the sender's clock u64. The response is one zero byte.
struct OriginNotice: Equatable, Sendable {
    static let response: [UInt8] = [0]
    private static let clockBytes: Int = 8

    let origin: RestoreOrigin
    let clockMicroseconds: UInt64

    init(_ origin: RestoreOrigin, clockMicroseconds: UInt64) {
        self.origin = origin
        self.clockMicroseconds = clockMicroseconds
    }

    /// Decodes a notice. Returns nil if the frame is not one.
    init?(_ frame: [UInt8]) {
        guard let record = RestoreOrigin([UInt8](frame.dropLast(Self.clockBytes))) else {
            return nil
        }
        origin = record
        clockMicroseconds = frame.integer(UInt64.self, at: frame.count - Self.clockBytes)
    }

    func encoded() -> [UInt8] {
        var bytes: [UInt8] = origin.encoded()
        bytes.append(littleEndian: clockMicroseconds)
        return bytes
    }

    /// The origin with the same age by the receiver's clock, which may differ from the sender's.
    func origin(receivedAt now: UInt64) -> RestoreOrigin {
        let age: UInt64? = origin.ageMicroseconds(at: clockMicroseconds)
        var received: RestoreOrigin = origin
        received.restoredAtMicroseconds = age.flatMap { $0 < now ? now - $0 : nil }
        return received
    }
}

extension RestoreOrigin {
    /// Nil if the time of the restore is unknown, or the clock has been set back.
    fileprivate func ageMicroseconds(at now: UInt64) -> UInt64? {
        restoredAtMicroseconds.flatMap { $0 <= now ? now - $0 : nil }
    }
}

/// Gives every member of a restored cluster its origin. A member that knows any of it tells each
/// peer that it connects to, so a cluster that was never restored sends nothing.
///
/// `@unchecked Sendable`: used on its loop only.
final class OriginExchange: @unchecked Sendable {
    /// A peer that stays unreachable is told when its link returns.
    private static let maxAttempts: Int = 5
    private static let retryDelay: TimeAmount = .seconds(1)

    private var origin: RestoreOrigin
    private let directory: String
    private let dialer: PeerDialer
    private let logger: Logger

    /// - Parameter isRestored: Whether a restore has created the directory, or this member has
    ///   joined one.
    init(
        identity: DirectoryIdentity, isRestored: Bool, plan: FencingPlan?, directory: String,
        dialer: PeerDialer, logger: Logger
    ) {
        var disk = PosixDisk(directory: directory)
        defer { disk.closeAll() }
        // Peers replace a damaged file, so it must not keep the member from starting.
        let saved: RestoreOrigin? = try? RestoreOrigin.read(for: identity, from: &disk)
        // Earlier releases wrote only the mark. After a merge, it has an earlier cluster ID.
        let mark: RestoreMark? = try? RestoreMark.read(from: &disk)
        let own = RestoreOrigin(
            clusterID: identity.clusterID, source: isRestored ? mark?.sourceClusterID : nil,
            superseded: plan?.sourceClusterID)
        origin = saved?.adding(own) ?? own
        self.directory = directory
        self.dialer = dialer
        self.logger = logger
    }

    func add(to details: inout MemberDetails) {
        details.sourceClusterID = origin.sourceClusterID
        details.supersededClusterID = origin.supersededClusterID
        details.restoreAgeMicroseconds = origin.ageMicroseconds(at: WallClock.now)
    }

    func tell(_ peer: Endpoint, attempt: Int = 1) {
        guard !origin.isEmpty else { return }
        let notice = OriginNotice(origin, clockMicroseconds: WallClock.now)
        dialer.exchange(notice.encoded(), with: peer).whenSuccess { [self] result in
            guard case .unreachable = result, attempt < Self.maxAttempts else { return }
            dialer.loop.scheduleTask(in: Self.retryDelay) {
                self.tell(peer, attempt: attempt + 1)
            }
        }
    }

    /// Saves what is new in a peer's notice, and passes it on.
    func receive(_ notice: OriginNotice, peers: [Endpoint]) {
        let merged: RestoreOrigin = origin.adding(notice.origin(receivedAt: WallClock.now))
        guard merged != origin else { return }
        origin = merged
        var disk = PosixDisk(directory: directory)
        defer { disk.closeAll() }
        do throws(LogError) {
            try merged.save(to: &disk)
        } catch {
            logger.warning("cannot save the cluster's origin; check the disk: \(error)")
        }
        for peer in peers { tell(peer) }
    }
}
