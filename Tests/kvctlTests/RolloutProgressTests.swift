import Foundation
import KVClient
import Testing

@testable import MartletChanges

@Suite("The progress of a rollout")
struct RolloutProgressTests {
    /// The progress of a rollout that staged `c/a` at revision 10 and was published at 11.
    private func progress(_ statuses: [String: String]) -> RolloutProgress {
        func pair(_ key: String, _ value: String) -> Etcd.KeyValue {
            var pair: Etcd.KeyValue = Etcd.KeyValue()
            (pair.key, pair.value, pair.modRevision) = (Data(key.utf8), Data(value.utf8), 10)
            return pair
        }
        let entry: StoredRollout = StoredRollout(
            rollout: .init(prefix: Array("c/".utf8), target: .share(100), salt: ""), revision: 11,
            values: [pair("martlet/rollouts/values/c/a", "")])
        return RolloutProgress(
            entry, statuses.compactMap { .init(pair("martlet/instances/\($0)", $1)) })
    }

    @Test(
        "a status counts only if it shows this rollout",
        arguments: [
            (#"{"revision":10,"inRollout":true,"rollouts":[7,11]}"#, true),
            (#"{"revision":20,"inRollout":true,"rollouts":[7]}"#, false),
            (#"{"revision":10,"inRollout":true,"rollouts":[11],"refusal":"no"}"#, false),
            (#"{"revision":10,"inRollout":true,"rollouts":[11],"unready":true}"#, false),
            (#"{"revision":10,"inRollout":true}"#, false), (#"{"revision":20}"#, false),
        ])
    func applied(status: String, isComplete: Bool) {
        #expect(progress(["web/c/": status]).isComplete == isComplete)
    }

    @Test("a subscriber is pending while any of its processes is")
    func copies() {
        let done = #"{"revision":10,"inRollout":true,"rollouts":[11],"reader":"#
        let first = ["a/c/ (#1)": done + ##""#1"}"##]
        var waiting = progress(
            first.merging(["a/c/ (#2)": ##"{"revision":9,"reader":"#2"}"##]) { $1 })
        #expect(!waiting.isComplete && waiting.applied.isEmpty && waiting.selectedCount == 1)
        // A restart gives the process another ID.
        let earlier = exchange(
            &waiting, with: progress(first.merging(["a/c/ (#3)": done + ##""#3"}"##]) { $1 }))
        waiting.keepPending(of: earlier)
        #expect(waiting.isComplete)
    }

    @Test("unread values keep a canary pending")
    func unread() {
        let done: String = #"{"revision":10,"inRollout":true,"rollouts":[11]}"#
        let outdated: String = #"{"revision":10,"inRollout":true,"rollouts":[],"unread":[11]}"#
        #expect(!progress(["a/c/": outdated, "b/c/": done]).isComplete)
        #expect(progress(["a/c/": outdated, "b/c/": done]).summary.contains("read again by: a;"))
    }

    @Test("a canary that leaves while it is unready is awaited until it is replaced")
    func replacement() {
        let done: String = #"{"revision":10,"inRollout":true,"rollouts":[11]}"#
        let first = progress([
            "a/c/": done,
            "b/c/": #"{"revision":10,"inRollout":true,"rollouts":[11],"unready":true}"#,
        ])
        var second = progress(["a/c/": done])
        second.keepPending(of: first)
        var third = progress(["a/c/": done, "new/c/": done])
        third.keepPending(of: second)
        #expect(!second.isComplete && third.isComplete)
    }

    @Test("every reader of a subscriber must apply the values, and one that vanishes is awaited")
    func pending() {
        let done: String = #"{"revision":10,"inRollout":true,"rollouts":[11]}"#
        let earlier: RolloutProgress = progress([
            "a/c/": done, "b/c/": done,
            "b/c/ (Consul prefix)": #"{"revision":5,"reader":"Consul prefix"}"#,
            "other/c/b/": "{}",
        ])
        #expect(
            earlier.summary == "1 of 2 selected subscribers applied the staged values; pending: b")
        var later: RolloutProgress = progress(["a/c/": done])
        #expect(later.isComplete)
        later.keepPending(of: earlier)
        #expect(!later.isComplete)
    }
}

extension RolloutProgress {
    fileprivate var isComplete: Bool { verdict == .proven }
}
