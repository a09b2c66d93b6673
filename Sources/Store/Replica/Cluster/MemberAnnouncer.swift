import KVCore
import MartletRaftCore

/// Publishes this member's attributes, and retries until the store holds them.
struct MemberAnnouncer: ~Copyable {
    let attributes: MemberAttributes
    private(set) var nextDeadline: Microseconds = .max

    init(_ attributes: MemberAttributes) { self.attributes = attributes }

    /// The delay before an unapplied announcement is repeated, because it may have been lost.
    static let retryMicroseconds: Microseconds = 500_000

    /// Proposes this member's name, client URLs and directory ID, unless the store already has
    /// them.
    mutating func announceIfNeeded(_ node: inout NodeState) {
        nextDeadline = .max
        guard node.core.leader != nil, node.store.members.contains(where: { $0.id == node.id }),
            !node.hasAttributes(attributes)
        else { return }
        node.proposeInternal(.memberAttributes, attributes.encode())
        nextDeadline = node.now + Self.retryMicroseconds
    }
}

extension NodeState {
    /// Whether the store has exactly these attributes for their member.
    func hasAttributes(_ attributes: MemberAttributes) -> Bool {
        store.members.contains {
            $0.id == attributes.id && $0.name == attributes.name
                && $0.clientURLs == attributes.clientURLs
                && $0.directoryID == attributes.directoryID
        }
    }
}
