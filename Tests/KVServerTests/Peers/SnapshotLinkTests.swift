import Foundation
import KVCore
import Logging
import MartletDurableLog
import MartletProcessSupport
import MartletRaftCore
import MartletSocketTransport
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVServer
@testable import MartletReplica

/// Tests the sender and receiver of snapshot transfers against a fake peer.
@Suite("Snapshot links", .serialized, .failsOnHang)
struct SnapshotLinkTests {
    private static let progressTimeout = TimeAmount.milliseconds(400)
    private static let sender: MemberID = 1
    private static let receiver: MemberID = 2
    private static let clusterID: UInt64 = 99

    private let directory: URL
    private let disk: DiskThread
    private let loop = SocketLoop()

    init() throws {
        directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        disk = DiskThread(directory: directory.path)
    }

    private func end() {
        disk.close()
        loop.shutdownGracefully { _ in }
        try? FileManager.default.removeItem(at: directory)
    }

    private static func hello(_ kind: PeerHello.LinkKind) -> PeerHello {
        PeerHello(
            kind: kind, clusterID: clusterID, sender: sender, receiver: receiver,
            directoryID: DirectoryID(high: 1, low: 2), incarnation: 3)
    }

    // MARK: - The sending side

    private enum Reading {
        case atOnce
        case after(TimeAmount)
        case never
    }

    /// Starts a fake receiver that accepts the hello, then reads and acknowledges as specified.
    private func peer(reads reading: Reading, acknowledges: Bool) async throws -> any Channel {
        try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(
                .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 4_096)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    var isGreeted = false
                    func pause(_ channel: any Channel, _ reading: Reading) {
                        if case .atOnce = reading { return }
                        channel.setOption(.autoRead, value: false).whenComplete { _ in }
                        guard case .after(let pause) = reading else { return }
                        channel.eventLoop.scheduleTask(in: pause) {
                            channel.setOption(.autoRead, value: true).whenComplete { _ in }
                        }
                    }
                    func answer(_ channel: any Channel, _ payload: [UInt8]) {
                        channel.writeAndFlush(
                            PeerFraming.frame(payload), promise: nil)
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        PeerFrameHandler(
                            .init(
                                frame: { channel, frame in
                                    if !isGreeted {
                                        isGreeted = true
                                        pause(channel, reading)
                                        answer(
                                            channel,
                                            PeerWelcome.welcome(
                                                version: PeerHello.version, incarnation: 5,
                                                profile: ReplicaSettings().profile,
                                                record: nil
                                            )
                                            .encoded())
                                    } else if frame.isEmpty, acknowledges {
                                        answer(channel, [1])
                                    }
                                }, malformed: { _, _ in }, inactive: { _ in })))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    /// Sends a snapshot file of this size, and returns the outcome and the elapsed time.
    private func send(
        byteCount: Int, to peer: any Channel, patience: TimeAmount = Self.progressTimeout,
        change: (inout [UInt8]) -> Void = { _ in }
    ) async throws -> (delivery: SnapshotDelivery, time: Duration) {
        var writer = SnapshotFileWriter()
        var bytes = writer.header(
            base: LogBase(index: 5, term: 1, chain: 0, configuration: []), clusterID: Self.clusterID
        )
        var random = RandomStream(seed: 1)
        let content = (0..<min(byteCount, 1 << 20)).map { _ in
            UInt8(truncatingIfNeeded: random.next())
        }
        while bytes.count < byteCount { bytes += writer.frames(content) }
        bytes += writer.end()
        change(&bytes)
        try Data(bytes).write(to: directory.appendingPathComponent(SnapshotName.file(5)))
        let endpoint = Endpoint(host: "127.0.0.1", port: try #require(peer.localAddress?.port))
        let start = ContinuousClock.now
        let outcome = loop.makePromise(of: SnapshotDelivery.self)
        try await loop.submit { [loop, disk] in
            SnapshotSender(
                file: SnapshotName.file(5), index: 5, term: 1, hello: Self.hello(.snapshot),
                dialer: PeerDialer(loop), disk: disk, progressTimeout: patience
            ) { outcome.succeed($0) }.start(to: endpoint)
        }.get()
        let delivery = try await outcome.futureResult.get()
        return (delivery, ContinuousClock.now - start)
    }

    @Test("a transfer succeeds when the peer confirms that the snapshot is durable")
    func sent() async throws {
        defer { end() }
        let peer = try await peer(reads: .atOnce, acknowledges: true)
        let result = try await send(byteCount: 3 << 20, to: peer, patience: TimeAmount(hangLimit))
        #expect(result.delivery == .delivered)
        try await peer.close()
    }

    @Test("a sender reports its own damaged file", arguments: [false, true])
    func damaged(isCutShort: Bool) async throws {
        defer { end() }
        let peer = try await peer(reads: .atOnce, acknowledges: true)
        let result = try await send(byteCount: 2 << 20, to: peer, patience: TimeAmount(hangLimit)) {
            if isCutShort { $0.removeLast(5_000) } else { $0[$0.count - 5_000] ^= 1 }
        }
        guard case .damaged(let error) = result.delivery else {
            Issue.record("\(result.delivery)")
            return
        }
        #expect(error.cause.hasPrefix(SnapshotName.file(5)))
        try await peer.close()
    }

    @Test("a transfer times out if the peer reads the snapshot but never confirms it")
    func silent() async throws {
        defer { end() }
        let peer = try await peer(reads: .atOnce, acknowledges: false)
        let result = try await send(byteCount: 1_000, to: peer)
        #expect(result.delivery == .failed("the transfer made no progress for 0.4 s"))
        #expect(result.time >= .milliseconds(400))
        try await peer.close()
    }

    @Test("a transfer times out if the peer stops reading")
    func stalled() async throws {
        defer { end() }
        let peer = try await peer(reads: .never, acknowledges: false)
        // This is far more than the socket buffers can hold.
        let result = try await send(byteCount: 64 << 20, to: peer)
        #expect(result.delivery == .failed("the transfer made no progress for 0.4 s"))
        #expect(result.time >= .milliseconds(400))
        try await peer.close()
    }

    @Test("a transfer tolerates a pause that would time out a main peer link")
    func pausing() async throws {
        defer { end() }
        let peer = try await peer(reads: .after(.seconds(7)), acknowledges: true)
        let result = try await send(byteCount: 64 << 20, to: peer, patience: TimeAmount(hangLimit))
        #expect(result.delivery == .delivered)
        #expect(result.time >= .seconds(7))
        try await peer.close()
    }

    // MARK: - The receiving side

    /// Opens a snapshot connection as a sender does, and reports when it is accepted and closed.
    private func connect(
        port: Int, welcomed: EventLoopPromise<Void>, closed: EventLoopPromise<Void>
    ) async throws -> SocketChannel {
        try await loop.flatSubmit { [loop] in
            PeerDialer(loop).connect(
                to: Endpoint(host: "127.0.0.1", port: port),
                .init(
                    active: { channel in
                        channel.writeAndFlush(
                            PeerFraming.frame(Self.hello(.snapshot).encoded()),
                            promise: nil)
                    },
                    frame: { _, frame in
                        if case .welcome? = PeerWelcome(frame) { welcomed.succeed() }
                    },
                    malformed: { _, _ in },
                    inactive: { _ in
                        welcomed.fail(ChannelError.eof)
                        closed.succeed()
                    }))
        }.get()
    }

    private func isActive(_ channel: SocketChannel) async throws -> Bool {
        try await loop.submit { channel.isActive }.get()
    }

    @Test("a new incoming snapshot replaces the one being received")
    func replaced() async throws {
        defer { end() }
        let port = try Ports.free(1)[0]
        let members = [
            ClusterMember(id: Self.sender, peerURLs: ["http://127.0.0.1:1"], role: .voter),
            ClusterMember(
                id: Self.receiver, peerURLs: ["http://127.0.0.1:\(port)"], role: .voter),
        ]
        let network = try await loop.submit { [loop, disk] in
            let network = PeerNetwork(
                identity: DirectoryIdentity(
                    clusterID: Self.clusterID, memberID: Self.receiver,
                    directoryID: DirectoryID(high: 3, low: 4)),
                incarnation: 1, settings: ReplicaSettings(), loop: loop,
                security: try ConnectionSecurity(
                    TLSSettings(), loop: loop, logger: Logger(label: "test")),
                directory: directory.path, readDisk: disk, logger: Logger(label: "test"))
            let bound = NIOLoopBound(network, eventLoop: loop)
            try network.start(
                listeningOn: [Endpoint(host: "127.0.0.1", port: port)],
                status: MemberStatus(
                    clusterID: Self.clusterID, id: Self.receiver, leader: nil, term: 0,
                    isLeader: false, isTransferring: false, isLearner: false, lastIndex: 0,
                    commitIndex: 0, appliedIndex: 0, revision: 1, logicalBytes: 0, quotaBytes: 0,
                    stateHash: 0, members: members))
            return bound
        }.get()
        let welcomes = (0..<2).map { _ in loop.makePromise(of: Void.self) }
        let closings = (0..<2).map { _ in loop.makePromise(of: Void.self) }
        let first = try await connect(port: port, welcomed: welcomes[0], closed: closings[0])
        try await welcomes[0].futureResult.get()
        #expect(try await isActive(first))
        let second = try await connect(port: port, welcomed: welcomes[1], closed: closings[1])
        try await welcomes[1].futureResult.get()
        try await closings[0].futureResult.get()
        #expect(try await !isActive(first))
        #expect(try await isActive(second))
        try await second.close()
        try await closings[1].futureResult.get()
        try await loop.submit { network.value.close() }.get()
    }
}
