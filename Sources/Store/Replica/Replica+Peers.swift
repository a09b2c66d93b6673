import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore

/// Routes peers' messages and changes of their connections to the components.
extension Replica {
    mutating func receive(_ frame: [UInt8], from peer: MemberID) {
        var message: PeerMessage
        do throws(PeerFault) {
            message = try PeerCodec.decode(frame, from: peer, to: node.id)
        } catch {
            node.effects.append(.peerFault(peer, error))
            return
        }
        if node.log.isDiskFull {
            guard let admitted = diskSpace.admit(message, &node) else { return }
            message = admitted
        }
        switch consume message {
        case .raft(let raft, let entryBytes):
            guard node.now >= staleDirectoryCheck.silentUntil else { return }
            if case .append(let append) = raft.body {
                guard !node.isTailFull || !isApplying else { return }
                replicator.received = (append.previous.index + 1, entryBytes)
            }
            node.core.step(.receive(raft), now: node.now)
        case .forward(let term, let envelopes):
            writes.proposeForwarded(envelopes, term: term, from: peer, &node)
        case .forwardRejected(let rejection):
            writes.forwardsRejected(rejection, &node)
        case .leaseRequest(let call):
            leases.acceptForwarded(call, from: peer, &node, &reads)
        case .leaseResponse(let response):
            leases.handleResponse(response, &node)
        case .memberRequest(let call): membership.acceptForwarded(call, for: peer, &node, &writes)
        case .snapshotRequest(let index):
            snapshots.snapshotRequested(by: peer, from: index, node, corruption)
        case .placement(let placement, let canLead):
            preference.receive(placement, canLead: canLead, from: peer, &node)
        case .majorityApplied(let index): lag.majorityApplied(index, from: peer, &node)
        case .applied(let index): lag.peerApplied(index, peer)
        case .leaderHold(let term): preference.hold(term: term, node)
        case .steppedDown(let term):
            node.core.step(.leaderProcessGone(leader: peer, term: term), now: node.now)
        case .memberRejected(let sequence, let code, let message):
            membership.forwardRejected(
                sequence,
                EtcdError(code: GRPCStatusCode(rawValue: Int(code)) ?? .unknown, message: message),
                &node, &writes)
        }
    }

    /// Whether apply will free memory without further entries. A follower with a full tail then
    /// drops appends, which the leader sends again after a heartbeat.
    private var isApplying: Bool {
        node.store.appliedIndex < node.core.commitIndex && !corruption.awaitsResync
    }

    /// Whether a record would stop this member as an older copy.
    package func isContradicted(by record: DirectoryRecord) -> Bool {
        reports.contradiction(of: record, node) != nil
    }

    /// Keeps this member out of consensus until it has connected to a peer. This has no effects.
    ///
    /// - Returns: Whether it was not yet waiting for that peer.
    package mutating func suspend(untilConnectedTo peer: MemberID) -> Bool {
        staleDirectoryCheck.accused(by: peer)
    }

    /// Handles a new connection. If the peer is the leader, sends it the writes and reads that
    /// waited for the link.
    mutating func peerConnected(_ peer: MemberID) {
        staleDirectoryCheck.cleared(by: peer)
        staleDirectoryCheck.peerChecked(peer)
        guard versionManager.canFollow(peer, node) else {
            node.effects.append(.peerTooOld(peer))
            return
        }
        node.connectedPeers.insert(peer)
        diskSpace.peerConnected()
        lag.peerApplied(nil, peer)
        node.core.step(.peerConnected(peer), now: node.now)
        preference.peerConnected(peer, &node)
        // A member that has given up on its leader may follow it again in the same term.
        let mayHaveLostForwards: Bool = peer == node.core.leader || node.core.leader == nil
        if mayHaveLostForwards { writes.pending.releaseWindowsOfSent() }
        guard peer == node.core.leader else { return }
        reads.pending.restart()
        writes.sendUnsentWrites(&node)
        leases.resendPending(&node, &reads)
        announcer.announceIfNeeded(&node)
    }

    mutating func peerProcessGone(_ peer: MemberID) {
        staleDirectoryCheck.peerChecked(peer)
        node.connectedPeers.remove(peer)
        node.core.step(.peerDisconnected(peer), now: node.now)
        preference.peersChanged(&node)
        node.core.step(.leaderProcessGone(leader: peer, term: node.core.term), now: node.now)
    }
}
