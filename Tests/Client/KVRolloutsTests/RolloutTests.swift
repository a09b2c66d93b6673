import Foundation
import KVClient
import Testing

@testable import KVRollouts

private func pair(_ key: String, _ value: String, _ revision: Int64) -> Etcd.KeyValue {
    var pair = Etcd.KeyValue()
    (pair.key, pair.value, pair.modRevision) = (Data(key.utf8), Data(value.utf8), revision)
    return pair
}

private func put(_ key: String, _ value: String, _ revision: Int64) -> Etcd.Event {
    var event = Etcd.Event()
    event.kv = pair(key, value, revision)
    return event
}

private func deletion(_ key: String, _ revision: Int64) -> Etcd.Event {
    var event = put(key, "", revision)
    event.type = .delete
    return event
}

private let record = "martlet/rollouts/to/c/"

private func rollout(_ target: RolloutTarget, goesOn: Bool = false) -> String {
    var rollout = Rollout(prefix: Array("c/".utf8), target: target, salt: "s")
    rollout.stopsOnFailure = !goesOn
    return String(decoding: rollout.stored, as: UTF8.self)
}

extension SubscriberView {
    /// The values by their keys.
    fileprivate mutating func values() -> [String: String] {
        Dictionary(
            all().map {
                (String(decoding: $0.key, as: UTF8.self), String(decoding: $0.value, as: UTF8.self))
            }
        ) { first, _ in first }
    }
}

@Suite("Rollout targets")
struct TargetTests {
    @Test("subscribers, labels and percentages are parsed, with optional spaces")
    func texts() throws {
        let instance = try Subscriber("web-1, region=eu, tier = canary")
        #expect(instance.name == "web-1")
        #expect(instance.labels == ["region": "eu", "tier": "canary"])
        for wrong in ["", "region=eu", "a/b", "a,b", "a,=x", "a,x=1,x=2"] {
            #expect(throws: Subscriber.Fault.self, "\(wrong)") { try Subscriber(wrong) }
        }
        for (text, target) in [
            ("10%", .share(10)), ("0.5%", .share(0.5)),
            ("region=eu,tier=canary", .labels(["region": "eu", "tier": "canary"])),
        ] as [(String, RolloutTarget)] {
            #expect(try RolloutTarget(text) == target)
            #expect(target.description == text)
        }
        #expect(try RolloutTarget(" 10 % ") == .share(10))
        #expect(
            try RolloutTarget("region = eu, tier=canary")
                == .labels(["region": "eu", "tier": "canary"]))
        for wrong in ["", "%", "0%", "101%", "-1%", "x", "10"] {
            #expect(throws: Subscriber.Fault.self, "\(wrong)") { try RolloutTarget(wrong) }
        }
    }

    @Test(
        "a target covers another only if it includes all of its subscribers",
        arguments: [
            ("10%", "10%", true), ("10%", "20%", true), ("20%", "10%", false),
            ("10%", "region=eu", false), ("region=eu", "99%", false), ("region=eu", "100%", true),
            ("region=eu,tier=a", "region=eu", true), ("region=eu", "region=eu,tier=a", false),
            ("region=eu", "region=us", false),
        ])
    func covers(former: String, next: String, expected: Bool) throws {
        #expect(try RolloutTarget(next).covers(try RolloutTarget(former)) == expected)
    }

    @Test("a percentage selects about that fraction, and a larger one is a superset")
    func shares() {
        let instances = (0..<5_000).map { Subscriber(name: "web-\($0)") }
        func members(_ share: Double, _ salt: String = "a") -> Set<String> {
            Set(
                instances.filter { RolloutTarget.share(share).includes($0, salt: salt) }.map(\.name)
            )
        }
        var smaller: Set<String> = []
        for share in [0.1, 1, 10, 25, 50, 99, 100] {
            let chosen = members(share)
            #expect(chosen.isSuperset(of: smaller))
            #expect(abs(Double(chosen.count) / 50 - share) < 2.5, "\(share): \(chosen.count)")
            smaller = chosen
        }
        #expect(smaller.count == instances.count)
        #expect(members(10, "b") != members(10), "another salt selects other subscribers")
    }
}

@Suite("A subscriber's view")
struct InstanceViewTests {
    private func view(_ name: String = "web-1,region=eu") throws -> SubscriberView {
        var view = SubscriberView(try Subscriber(name), .prefix(Array("c/".utf8)))
        view.replaceStable(with: [pair("c/a", "1", 2), pair("c/b", "1", 3)], revision: 3)
        return view
    }

    @Test("staged values overlay stable ones only for targeted subscribers")
    func merged() throws {
        for (name, isMeant) in [("web-1,region=eu", true), ("web-2,region=us", false)] {
            var view = try view(name)
            view.replaceRollouts(with: [
                pair("martlet/rollouts/values/c/a", "2", 5),
                pair("martlet/rollouts/values/c/new", "2", 5),
                pair("martlet/rollouts/values/other", "2", 5),
            ])
            #expect(view.values() == ["c/a": "1", "c/b": "1"], "the rollout has no record yet")
            _ = view.applyRollouts([put(record, rollout(.labels(["region": "eu"])), 6)])
            #expect(view.takeChanges().count == (isMeant ? 2 : 0))
            #expect(
                view.values()
                    == (isMeant
                        ? ["c/a": "2", "c/b": "1", "c/new": "2"] : ["c/a": "1", "c/b": "1"]))
            #expect(view.visibleRollouts.map(\.revision) == (isMeant ? [6] : []))
            #expect(view.dependsOnFailures == isMeant)
        }
    }

    @Test("a rollout that is widened to a subscriber arrives with a new revision")
    func widened() throws {
        var view = try view()
        view.replaceRollouts(with: [pair("martlet/rollouts/values/c/a", "2", 5)])
        _ = view.applyRollouts([put(record, rollout(.labels(["region": "us"])), 6)])
        view.applyStable([put("c/b", "2", 7)])
        _ = view.takeChanges()
        #expect(view.newestRevision == 7)
        _ = view.applyRollouts([put(record, rollout(.share(100)), 8)])
        #expect(view.takeChanges().count == 1 && view.newestRevision == 8)
    }

    @Test("no subscriber receives the values of a draft")
    func draft() throws {
        var view = try view()
        var rollout = Rollout(prefix: Array("c/".utf8), target: .share(100), salt: "s")
        rollout.isDraft = true
        view.replaceRollouts(with: [
            pair("martlet/rollouts/values/c/a", "2", 6),
            pair(record, String(decoding: rollout.stored, as: UTF8.self), 5),
        ])
        #expect(view.values()["c/a"] == "1")
        rollout.isDraft = false
        _ = view.applyRollouts([put(record, String(decoding: rollout.stored, as: UTF8.self), 7)])
        #expect(view.values()["c/a"] == "2")
    }

    @Test("a failure report reverts all subscribers, unless the rollout continues on failure")
    func refusals() throws {
        for goesOn in [false, true] {
            var view = try view()
            view.replaceRollouts(with: [
                pair("martlet/rollouts/values/c/a", "2", 5),
                pair(record, rollout(.share(100), goesOn: goesOn), 6),
            ])
            #expect(view.values()["c/a"] == "2")
            let stored = RolloutFailure(rollout: 6, reason: "no").stored
            let refusal = String(decoding: stored, as: UTF8.self)
            _ = view.applyRollouts([put("martlet/rollouts/refusals/c//web-9", refusal, 7)])
            #expect(view.takeChanges().count == (goesOn ? 0 : 1))
            #expect(view.values()["c/a"] == (goesOn ? "2" : "1"))
            // Restarting the rollout supersedes the report.
            _ = view.applyRollouts([put(record, rollout(.share(100)), 8)])
            #expect(view.values()["c/a"] == "2")
        }
    }

    @Test("a promotion produces no events for a subscriber that has the staged values")
    func promotion() throws {
        var view = try view()
        view.replaceRollouts(with: [
            pair("martlet/rollouts/values/c/a", "2", 5), pair(record, rollout(.share(100)), 6),
        ])
        _ = view.takeChanges()
        let ended = view.applyRollouts([
            deletion(record, 7), deletion("martlet/rollouts/values/c/a", 7),
        ])
        #expect(ended, "the stable values must be read again first")
        view.replaceStable(with: [pair("c/a", "2", 7), pair("c/b", "1", 3)], revision: 7)
        #expect(view.takeChanges().isEmpty)
        // A watch event from before the read is skipped.
        view.applyStable([put("c/a", "1.5", 6)])
        #expect(view.takeChanges().isEmpty)
        view.applyStable([put("c/a", "3", 8)])
        #expect(view.takeChanges().map(\.kv.modRevision) == [8])
    }

    @Test("a range that ends with a zero byte has no end, as in a request")
    func openRange() {
        #expect(KeyRange.range([5], [0]).contains([9]))
        #expect(!KeyRange.range([5], [0]).contains([4]))
    }

    @Test("aborting a rollout deletes a key that existed only as a staged value")
    func abort() throws {
        var view = try view()
        view.replaceRollouts(with: [
            pair("martlet/rollouts/values/c/new", "2", 5), pair(record, rollout(.share(100)), 6),
        ])
        _ = view.takeChanges()
        _ = view.applyRollouts([deletion(record, 7), deletion("martlet/rollouts/values/c/new", 7)])
        #expect(view.takeChanges().map(\.type) == [.delete])
    }
}

@Suite("Subscriber status")
struct ReportTests {
    @Test("a status report round-trips")
    func coding() throws {
        var report = SubscriberStatus(
            subscriber: try Subscriber("web-1,region=eu"), range: "c/d/")
        (report.revision, report.isInRollout, report.failureReason) = (7, true, "it \"fails\"")
        var stored = Etcd.KeyValue()
        (stored.key, stored.value) = (Data(report.key), Data(report.stored))
        #expect(SubscriberStatus(stored) == report)
        stored.value = Data("no JSON".utf8)
        #expect(SubscriberStatus(stored) == nil)
    }
}
