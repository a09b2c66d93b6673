import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// A snapshot on its way to a peer.
final class SnapshotTransfer {
    unowned let sender: Member
    /// The process that sends it. Nothing arrives once that has ended.
    weak var process: Member.Process?
    unowned let receiver: Member
    let stored: StoredSnapshot
    /// What has been read so far.
    var snapshot: Member.ReceivedSnapshot
    /// The result, if it is known before the last byte.
    var failure: SnapshotDelivery?
    var hasEnded: Bool = false

    init(_ file: String, term: Term, from sender: Member, to receiver: Member, pieceBytes: Int) {
        self.sender = sender
        self.receiver = receiver
        process = sender.process
        stored = StoredSnapshot(
            file: file, clusterID: sender.identity.clusterID, pieceBytes: pieceBytes)
        snapshot = Member.ReceivedSnapshot(
            file: file, bytes: [], sender: sender.position, term: term)
    }

    var isSenderRunning: Bool { process != nil && process === sender.process }
    var isCancelled: Bool { process?.transfers[receiver.id] !== self }

    /// Reads a piece of the file, and returns whether more may follow.
    func readPiece() -> Bool {
        guard failure == nil else { return false }
        do throws(LogError) {
            let piece: [UInt8] = try stored.nextPiece(from: &sender.disk)
            snapshot.bytes += piece
            return !piece.isEmpty
        } catch {
            failure = SnapshotDelivery(error)
            return false
        }
    }
}

/// Snapshot transfers. They take time, and a member receives one at a time, as in the server.
extension SimulationRun {
    func sendSnapshot(_ file: String, term: Term, from sender: Member, to receiver: Member) {
        guard let process = sender.process else { return }
        Check.singleTransfer.decided()
        guard process.transfers[receiver.id] == nil else {
            return report(
                "SingleTransfer", "\(sender.id) sends \(receiver.id) two snapshots at once")
        }
        checkTransferCount(file, term: term, from: process, to: receiver.id)
        let transfer = SnapshotTransfer(
            file, term: term, from: sender, to: receiver,
            pieceBytes: scenario.settings.snapshotChunkSizes.readBytes)
        process.transfers[receiver.id] = transfer
        let profile = phase == .faults ? scenario.network : Scenario.NetworkFaultProfile()
        let duration: Microseconds = random.draw(profile.snapshotMicroseconds)
        schedule(.transferBegins(transfer), in: duration / 16)
        schedule(.transferEnds(transfer), in: duration)
    }

    private func checkTransferCount(
        _ file: String, term: Term, from leader: Member.Process, to peer: MemberID
    ) {
        // Freeing a full disk, or replacing a damaged file, matters more than a peer's entries.
        guard scenario.disk.fillsEveryMicroseconds == 0, scenario.disk.failuresPerMillion == 0,
            !scenario.disk.damagesFiles, let index = SnapshotName.index(file)
        else { return }
        var isWasted: Bool = false
        if let last = leader.boundedTransfers.delivered(to: peer, term: term),
            leader.replica.position(at: last) == nil,
            leader.replica.peerMatches.contains(where: { $0.member == peer && $0.match <= last })
        {
            isWasted = !Exemption.transferOutrunByWrites.applies(
                if: maxLogBytes(after: last) / 2 > scenario.settings.snapshotLogBytes)
        }
        guarded { () throws(Violation) in
            try leader.boundedTransfers.began(
                index, to: peer, term: term, isLastWasted: isWasted, purges: clients.purges.count)
        }
    }

    /// The disk space of the entries after an index, if each has a batch of its own.
    private func maxLogBytes(after index: LogIndex) -> Int {
        let padding: Int = 2 * scenario.settings.log.sectorByteCount
        return writtenEntries.dropFirst(Int(index - scenario.genesis.position.index)).joined()
            .reduce(0) { $0 + $1.bytes.count + padding }
    }

    /// Connects to the receiver, which ends the transfer that it was receiving.
    func begin(_ transfer: SnapshotTransfer) {
        guard transfer.isSenderRunning, !transfer.isCancelled else { return }
        _ = transfer.readPiece()
        guard let process = transfer.receiver.process,
            network.canConnect(transfer.sender.position, transfer.receiver.position)
        else { return }
        if let displaced = process.incomingTransfer {
            displaced.failure = displaced.failure ?? .failed("another transfer has replaced it")
            schedule(.transferEnds(displaced), in: 1)
        }
        process.incomingTransfer = transfer
    }

    func end(_ transfer: SnapshotTransfer, _ event: Event) {
        let (from, to) = (transfer.sender, transfer.receiver)
        guard transfer.isSenderRunning, !transfer.hasEnded else { return }
        if deferIfPaused(event, from) || deferIfPaused(event, to) { return }
        transfer.hasEnded = true
        if transfer.isCancelled {
            // The last bytes of a cancelled transfer may have been on their way.
            guard phase == .faults, faults.random.chance(500) else { return }
        } else {
            transfer.process?.transfers[to.id] = nil
            damageSnapshot(sentIn: transfer)
        }
        while transfer.readPiece() {}
        let snapshot: Member.ReceivedSnapshot = transfer.snapshot
        var delivery: SnapshotDelivery = transfer.failure ?? .failed("it did not arrive")
        // Do not spread corrupt state, or it would soon be the majority's and be considered
        // correct.
        if transfer.failure == nil, to.isRunning, !from.isCorrupt,
            network.canConnect(from.position, to.position)
        {
            for arrival in arrivals(of: snapshot, at: to) where to.isRunning {
                if receive(arrival, at: to), arrival == snapshot { delivery = .delivered }
            }
        }
        if delivery == .delivered { from.process?.boundedTransfers.arrived(at: to.id) }
        deliver(.snapshotSent(to: to.id, term: snapshot.term, delivery), to: from)
    }

    /// A snapshot, sometimes with a late transfer of the previous one before or after it.
    private func arrivals(of snapshot: Member.ReceivedSnapshot, at member: Member) -> [Member
        .ReceivedSnapshot]
    {
        guard phase == .faults, var late = member.received, members[late.sender].isRunning,
            faults.random.chance(200)
        else { return [snapshot] }
        // A deposed leader may have had the same snapshot.
        if let position = SnapshotName.index(snapshot.file).flatMap({
            committedHistory.position(at: $0)
        }),
            position.term <= late.term, late.term < snapshot.term
        {
            late.file = snapshot.file
            late.bytes = snapshot.bytes
        }
        return faults.random.shuffled([late, snapshot])
    }

    /// Delivers the last snapshot again, as if its sender had missed the acknowledgement.
    func receiveAgain(_ member: Member) {
        guard let snapshot = member.received,
            let sender = members[snapshot.sender].process, sender.replica.isLeader,
            sender.replica.term == snapshot.term,
            network.canConnect(snapshot.sender, member.position)
        else { return }
        _ = receive(snapshot, at: member)
    }

    /// Stores a snapshot and notifies the member. Returns whether the snapshot was stored.
    func receive(_ snapshot: Member.ReceivedSnapshot, at member: Member) -> Bool {
        // A snapshot has its own connection, whose hello arrives first.
        deliverRecord(of: member, by: snapshot.sender)
        guard member.isRunning else { return false }
        let loaded = store(snapshot, on: member)
        if member.disk.hasLostPower {
            losePower(member)
        } else if let loaded {
            member.received = snapshot
            member.process?.lastSnapshotReceived = now
            let sender = members[snapshot.sender].id
            log("n\(member.id) received snapshot \(loaded.base.index) from n\(sender)")
            deliver(.snapshotReceived(loaded, from: sender, term: snapshot.term), to: member)
        }
        return loaded != nil
    }

    private func store(
        _ snapshot: Member.ReceivedSnapshot, on member: Member
    ) -> LoadedSnapshot? {
        let incoming = IncomingSnapshot(
            clusterID: member.identity.clusterID, limits: scenario.settings.store)
        let step: Int = scenario.settings.snapshotChunkSizes.readBytes
        do {
            for start in stride(from: 0, to: snapshot.bytes.count, by: step) {
                try incoming.append(Array(snapshot.bytes[start...].prefix(step)), on: &member.disk)
            }
            damageIncomingSnapshot(of: member)
            return try incoming.finish(on: &member.disk)
        } catch {
            log("n\(member.id) failed to store \(snapshot.file): \(error)")
            return nil
        }
    }
}
