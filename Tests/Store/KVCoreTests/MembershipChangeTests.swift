import EtcdWire
import Testing

@testable import KVCore

@Suite("Membership changes")
struct MembershipChangeTests {
    private func member(
        _ id: UInt64, _ role: MemberRole = .voter, isStarted: Bool = true
    ) -> ClusterMember {
        ClusterMember(
            id: id, name: isStarted ? "n\(id)" : "", peerURLs: ["http://n\(id):2380"], role: role)
    }

    private func view(
        _ members: [ClusterMember], down: Set<UInt64> = [], behind: Set<UInt64> = []
    ) -> MembershipView {
        MembershipView(
            members: members, removedIDs: [9], isActive: { !down.contains($0) },
            isInSync: { !behind.contains($0) })
    }

    private func rejection(_ view: MembershipView, _ change: MembershipChange) -> EtcdError? {
        do throws(EtcdError) {
            _ = try view.record(after: change, newID: 7)
            return nil
        } catch {
            return error
        }
    }

    private let three = [1, 2, 3] as [UInt64]

    @Test("a new voter is added as staging, and a new learner as a learner")
    func add() throws {
        let view = view(three.map { member($0) })
        let voter = try view.record(
            after: .add(peerURLs: ["http://new:2380"], isLearner: false), newID: 7)
        #expect(voter.members.last == .init(id: 7, peerURLs: ["http://new:2380"], role: .staging))
        #expect(voter.removedIDs == [9])
        let learner = try view.record(
            after: .add(peerURLs: ["http://new:2380"], isLearner: true), newID: 7)
        #expect(learner.members.last?.role == .learner)
    }

    @Test("invalid changes are rejected with etcd's errors")
    func refusals() {
        let all = view(three.map { member($0) })
        let new = MembershipChange.add(peerURLs: ["http://new:2380"], isLearner: false)
        #expect(rejection(all, .add(peerURLs: [], isLearner: false)) == .invalidMemberURLs)
        #expect(
            rejection(all, .add(peerURLs: ["http://n2:2380"], isLearner: false)) == .peerURLsExist)
        #expect(rejection(all, .remove(id: 4)) == .memberNotFound)
        #expect(rejection(all, .promote(id: 1)) == .memberNotLearner)
        #expect(rejection(all, .update(id: 1, peerURLs: ["http://n2:2380"])) == .peerURLsExist)
        #expect(rejection(all, .update(id: 1, peerURLs: ["http://n1:2380"])) == nil)
        let learning = view([member(1), member(2, .learner)], behind: [2])
        #expect(rejection(learning, .promote(id: 2)) == .learnerNotReady)
        #expect(
            rejection(learning, .add(peerURLs: ["http://new:2380"], isLearner: true))
                == .tooManyLearners)
        // Three started members are a majority for at most two unstarted ones.
        let unstarted = three.map { member($0) } + [member(4, isStarted: false)]
        #expect(rejection(view(unstarted), new) == nil)
        #expect(
            rejection(view(unstarted + [member(5, isStarted: false)]), new)
                == .notEnoughStartedMembers)
        #expect(rejection(view([member(1)]), new) == nil)
    }

    @Test("a change needs a quorum of the new voters that is active and up to date")
    func newQuorum() {
        let all = three.map { member($0) }
        let growing = all + [member(4, .learner)]
        #expect(rejection(view(growing, down: [3]), .promote(id: 4)) == nil)
        #expect(rejection(view(growing, down: [4]), .promote(id: 4)) == .learnerNotReady)
        #expect(
            rejection(view(growing, down: [3], behind: [2]), .promote(id: 4)) == .unhealthyCluster)
        #expect(rejection(view(all, behind: [3]), .remove(id: 2)) == .unhealthyCluster)
        // A staging member has no vote yet.
        #expect(
            rejection(view(all + [member(4, .staging)], down: [3]), .remove(id: 2))
                == .unhealthyCluster)
    }

    @Test("a removal must leave at least one voter and an active majority")
    func removal() throws {
        #expect(rejection(view([member(1)]), .remove(id: 1)) == .notEnoughStartedMembers)
        // The staging members will vote soon.
        let growing = three.map { member($0) } + [member(4, .staging), member(5, .staging)]
        #expect(rejection(view(growing, down: [4, 5]), .remove(id: 2)) == .unhealthyCluster)
        #expect(
            rejection(view([member(1), member(2, .staging)]), .remove(id: 1))
                == .notEnoughStartedMembers)
        let all = three.map { member($0) }
        #expect(rejection(view(all, down: [3]), .remove(id: 3)) == nil)
        #expect(rejection(view(all, down: [3]), .remove(id: 2)) == .unhealthyCluster)
        let record = try view(all).record(after: .remove(id: 2), newID: 7)
        #expect(record.members.map(\.id) == [1, 3])
        #expect(record.removedIDs == [2, 9])
        // An unreachable staging member can always be removed.
        #expect(rejection(view(all + [member(4, .staging)], down: [4]), .remove(id: 4)) == nil)
    }
}
