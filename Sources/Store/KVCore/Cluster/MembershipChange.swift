import EtcdWire

/// A requested membership change. Only the leader can turn it into a new configuration.
public enum MembershipChange: Equatable, Sendable {
    /// Adds a member that will listen on these peer URLs.
    case add(peerURLs: [String], isLearner: Bool)
    /// Removes a member permanently.
    case remove(id: UInt64)
    /// Changes a member's peer URLs.
    case update(id: UInt64, peerURLs: [String])
    /// Promotes a learner to a voter.
    case promote(id: UInt64)

    /// The kinds of change. The raw values are part of the peer protocol.
    public enum Kind: UInt8, Sendable, CaseIterable {
        /// `etcdserverpb.MemberAddRequest`.
        case add = 0
        /// `etcdserverpb.MemberRemoveRequest`.
        case remove = 1
        /// `etcdserverpb.MemberUpdateRequest`.
        case update = 2
        /// `etcdserverpb.MemberPromoteRequest`.
        case promote = 3
    }

    /// Decodes etcd's request of this kind.
    public init(_ kind: Kind, decoding body: ArraySlice<UInt8>) throws(WireError) {
        var id: UInt64 = 0
        var urls: [String] = []
        var isLearner = false
        var reader = WireReader(body)
        while let tag = try reader.nextTag() {
            switch (kind, tag.fieldNumber) {
            case (.add, 1), (.update, 2):
                urls.append(String(decoding: try reader.readBytes(tag), as: UTF8.self))
            case (.add, 2): isLearner = try reader.readBool(tag)
            case (.remove, 1), (.update, 1), (.promote, 1): id = try reader.readUInt64(tag)
            default: try reader.skip(tag)
            }
        }
        switch kind {
        case .add: self = .add(peerURLs: urls, isLearner: isLearner)
        case .remove: self = .remove(id: id)
        case .update: self = .update(id: id, peerURLs: urls)
        case .promote: self = .promote(id: id)
        }
    }
}

/// The leader's view of the members, against which it checks a membership change.
public struct MembershipView {
    /// The members, as applied.
    public var members: [ClusterMember]
    /// The IDs of removed members, which are never reused.
    public var removedIDs: [UInt64]
    /// Whether the leader has recently received a message from a member.
    public var isActive: (UInt64) -> Bool
    /// Whether a member's log is nearly up to date with the leader's.
    public var isInSync: (UInt64) -> Bool

    /// Creates a view.
    public init(
        members: [ClusterMember], removedIDs: [UInt64], isActive: @escaping (UInt64) -> Bool,
        isInSync: @escaping (UInt64) -> Bool
    ) {
        self.members = members
        self.removedIDs = removedIDs
        self.isActive = isActive
        self.isInSync = isInSync
    }

    /// Returns the membership after a change, or throws etcd's error for rejecting it.
    ///
    /// A new voter is staged until it has caught up, so that a wrong address does no harm. The
    /// other checks are etcd's strict reconfiguration check: started members must remain a
    /// majority.
    ///
    /// - Parameter newID: The ID to assign if the change adds a member.
    public func record(
        after change: MembershipChange, newID: UInt64
    ) throws(EtcdError) -> MembershipRecord {
        var items = members.map {
            MembershipRecord.Item(id: $0.id, peerURLs: $0.peerURLs, role: $0.role)
        }
        var removedIDs = removedIDs
        switch change {
        case .add(let urls, let isLearner):
            try checkURLs(urls, of: nil)
            if isLearner {
                guard !members.contains(where: { $0.role == .learner }) else {
                    throw .tooManyLearners
                }
            } else {
                try checkStarted(voters: voters.count + 1, besides: nil)
            }
            items.append(.init(id: newID, peerURLs: urls, role: isLearner ? .learner : .staging))
        case .remove(let id):
            let member = try known(id)
            if member.role != .learner { try checkRemoval(of: member) }
            items.removeAll { $0.id == id }
            removedIDs.append(id)
        case .update(let id, let urls):
            _ = try known(id)
            try checkURLs(urls, of: id)
            for place in items.indices where items[place].id == id { items[place].peerURLs = urls }
        case .promote(let id):
            guard try known(id).role == .learner else { throw .memberNotLearner }
            return try record(promoting: id)
        }
        return MembershipRecord(members: items, removedIDs: removedIDs)
    }

    /// Returns the membership after promoting a learner or a staging member to a voter.
    public func record(promoting id: UInt64) throws(EtcdError) -> MembershipRecord {
        guard isActive(id), isInSync(id) else { throw .learnerNotReady }
        try checkQuorum(of: members.filter { $0.role == .voter || $0.id == id })
        return MembershipRecord(
            members: members.map {
                .init(id: $0.id, peerURLs: $0.peerURLs, role: $0.id == id ? .voter : $0.role)
            }, removedIDs: removedIDs)
    }

    /// A configuration takes effect when it is appended, so it needs its own quorum to commit, and
    /// to be undone.
    private func checkQuorum(of voters: [ClusterMember]) throws(EtcdError) {
        guard voters.count(where: { isActive($0.id) && isInSync($0.id) }) > voters.count / 2 else {
            throw .unhealthyCluster
        }
    }

    /// The voters and the staging members.
    private var voters: [ClusterMember] { members.filter { $0.role != .learner } }

    private func known(_ id: UInt64) throws(EtcdError) -> ClusterMember {
        guard let member = members.first(where: { $0.id == id }) else { throw .memberNotFound }
        return member
    }

    private func checkURLs(_ urls: [String], of id: UInt64?) throws(EtcdError) {
        guard !urls.isEmpty, Set(urls).count == urls.count else { throw .invalidMemberURLs }
        for member in members where member.id != id && !Set(member.peerURLs).isDisjoint(with: urls)
        {
            throw .peerURLsExist
        }
    }

    /// Fails unless the started members, other than `id`, are a majority of `count` voters.
    private func checkStarted(voters count: Int, besides id: UInt64?) throws(EtcdError) {
        let started = voters.count { !$0.name.isEmpty && $0.id != id }
        // A single member may always grow to two, or it could never become fault-tolerant.
        guard started >= count / 2 + 1 || (count == 2 && started == 1) else {
            throw .notEnoughStartedMembers
        }
    }

    private func checkRemoval(of member: ClusterMember) throws(EtcdError) {
        let rest = voters.filter { $0.id != member.id }
        guard rest.contains(where: { $0.role == .voter }) else { throw .notEnoughStartedMembers }
        guard member.role == .voter else { return }
        try checkStarted(voters: rest.count, besides: member.id)
        try checkQuorum(of: rest.filter { $0.role == .voter })
        // Removing an inactive member is harmless. Removing an active one must leave an active
        // majority.
        guard isActive(member.id) else { return }
        guard rest.count(where: { isActive($0.id) }) >= rest.count / 2 + 1 else {
            throw .unhealthyCluster
        }
    }
}
