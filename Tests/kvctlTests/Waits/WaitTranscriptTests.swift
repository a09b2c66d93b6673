import Foundation
import KVClient
import Testing

@testable import KVRollouts
@testable import MartletChanges

/// Runs the files in `Transcripts` on the real store. Each paragraph is a transcript: a title, and lines
/// that happen in order.
///
///     put KEY VALUE, del KEY         A write. `@N` is the revision of the Nth.
///     stage KEY VALUE TARGET         Starts a rollout, which counts as a write.
///     refuse NAME, abort             Stops it, or ends it.
///     reader NAME RANGE MEMBERS      A named reader stores a status with these JSON members.
///     instance APP/NAME PREFIX,… MEMBERS
///     record APP/KEY MEMBERS         Another key of an application.
///     kill NAME, stop NAME           Its status expires, or it leaves in order.
///     forget NAME
///     after SECONDS
///     wait put KEY VALUE             Begins a wait, and then writes.
///     wait keys PREFIX, wait app NAME, wait canary, wait abort
///     -> OUTCOME: TEXT               What the wait says next. The text is a part of its message.
@Suite("The transcripts of waits")
struct WaitTranscriptTests {
    struct Transcript: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let lines: [String]
    }

    static let transcripts: [Transcript] = {
        let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("Transcripts")
        let files = try! FileManager.default.contentsOfDirectory(
            at: directory, includingPropertiesForKeys: nil)
        return files.flatMap {
            try! String(contentsOf: $0, encoding: .utf8).split(separator: "\n\n")
        }
        .map { $0.split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) } }
        .map { Transcript(testDescription: $0[0], lines: Array($0.dropFirst())) }
    }()

    @Test("a wait says what its transcript does", arguments: transcripts)
    func replay(_ transcript: Transcript) async throws {
        try #require(transcript.lines.last?.hasPrefix("->") == true)
        var stage = Stage()
        for line in transcript.lines {
            guard line.hasPrefix("-> ") else {
                try await stage.play(line)
                continue
            }
            let expected = line.dropFirst(3).split(separator: ": ", maxSplits: 1)
            let before = await stage.store.revision
            let (outcome, text) = try await stage.step()
            #expect(outcome == expected[0], "\(line), but \(outcome): \(text)")
            #expect(
                expected.dropFirst().allSatisfy(text.contains), "\(line), but \(outcome): \(text)")
            #expect(await stage.store.revision == before, "a wait writes nothing")
        }
    }
}

private struct Stage {
    let store = InProcessStore()
    private var revisions: [Int64] = []
    private var leases: [String: (alive: Int64, trace: Int64)] = [:]
    private var wait: (any Wait)?
    private var now = ContinuousClock.now

    private func records() async throws -> ReaderRecords {
        try await ReaderRecords(of: ReaderRecords.allRanges, in: store)
    }

    mutating func step() async throws -> (outcome: String, text: String) {
        let records = try await records()
        let outcome = try await wait?.step(now: now) { _ in records }
        var parts = [wait?.progress]
        if let wait = wait as? ValueWait {
            parts.append(wait.obstacle?.description)
            parts += wait.readers.map(\.cause) + wait.lost.map { "lost: \($0.title)" }
            parts += wait.omissions.map { "\($0.cause): \($0.names.joined())" }
        }
        return (outcome?.rawValue ?? "waiting", parts.compactMap(\.self).joined(separator: "; "))
    }

    @discardableResult
    private func commit(_ operations: KVTransaction.Operation...) async throws -> Int64 {
        try await store.commit(KVTransaction(then: operations).request, revertedWith: nil)
            .header.revision
    }

    private func put(_ key: String, _ value: String, lease: Int64 = 0) -> KVTransaction.Operation {
        .put(Array(key.utf8), Data(value.utf8), lease: lease)
    }

    private mutating func leases(of name: String) async throws -> (alive: Int64, trace: Int64) {
        if leases[name] == nil {
            leases[name] = (
                try await store.leaseGrant(ttlSeconds: 3_600, id: 0).id,
                try await store.leaseGrant(ttlSeconds: 3_600, id: 0).id
            )
        }
        return try #require(leases[name])
    }

    /// Turns `a=1 b=text c=[/x/]` into JSON. Lists of keys are stored in Base64.
    private func json(_ members: some Sequence<String>) -> String {
        let pairs = members.map { $0.split(separator: "=", maxSplits: 1) }.map { parts in
            let value = parts[1].replacing(/\/[^,\]]*/) {
                "\"\(Data($0.output.utf8).base64EncodedString())\""
            }
            let isText = value.first?.isLetter == true && !["true", "false"].contains(value)
            return "\"\(parts[0])\":" + (isText ? "\"\(value)\"" : value)
        }
        return "{\(pairs.joined(separator: ","))}"
    }

    mutating func play(_ line: String) async throws {
        let words = line.replacing(/@(\d+)/) { [revisions] in "\(revisions[Int($0.output.1)! - 1])"
        }
        .split(separator: " ").map(String.init)
        switch words[0] {
        case "put": revisions.append(try await commit(put(words[1], words[2])))
        case "del": revisions.append(try await commit(.delete(.key(Array(words[1].utf8)))))
        case "stage":
            let rollout = Rollout(
                prefix: Array(words[1].utf8), target: try RolloutTarget(words[3]), salt: "s")
            revisions.append(
                try await commit(
                    put("martlet/rollouts/values/" + words[1], words[2]),
                    .put(Rollout.recordKey(rollout.prefix), Data(rollout.stored))))
        case "refuse":
            let entry = try await records().rollouts[0]
            let key = Rollout.failureKey(entry.rollout.prefix, subscriber: words[1])
            try await commit(
                .put(key, Data(RolloutFailure(rollout: entry.revision, reason: "no").stored)))
        case "abort":
            try await store.end(try await records().rollouts[0])
            revisions.append(await store.revision)
        case "reader":
            let (alive, trace) = try await leases(of: words[1])
            let key = "martlet/instances/\(words[1])/\(words[2])"
            let kept = words.filter { $0.hasPrefix("revision=") || $0.hasPrefix("inApp=") }
            try await commit(
                put(key, json(words.dropFirst(3)), lease: alive),
                put(key + " (#trace)", "[\(json(kept + [##"reader="#trace""##]))]", lease: trace))
        case "instance": try await storeInstance(words)
        case "record": try await commit(put("martlet/apps/" + words[1], json(words.dropFirst(2))))
        case "kill", "stop", "forget":
            let (alive, trace) = try await leases(of: words[1])
            if words[0] != "kill" { _ = try await store.leaseRevoke(trace) }
            if words[0] != "forget" { _ = try await store.leaseRevoke(alive) }
        case "after": now += .seconds(try #require(Int(words[1])))
        case "wait": try await begin(words)
        default: Issue.record("unknown line: \(line)")
        }
    }

    private mutating func storeInstance(_ words: [String]) async throws {
        let (app, name) = try #require(words[1].wholeMatch(of: /(\w+)\/(\w+)/).map { ($0.1, $0.2) })
        let (alive, trace) = try await leases(of: String(name))
        let common = ["name=\(name)", "prefixes=[\(words[2])]"]
        let defaults = words.contains("available=false") ? [] : ["available=true"]
        let root = "martlet/apps/\(app)/"
        try await commit(
            put(
                root + "instances/\(name)",
                json(common + defaults + ["probe=0"] + words.dropFirst(3)), lease: alive))
        guard words.contains("state=ready"),
            let seen = words.first(where: { $0.hasPrefix("seen=") })
        else { return }
        let options = common + ["put=[]", seen.replacing("seen", with: "revision")]
        try await commit(put(root + "options/\(name)", json(options), lease: trace))
    }

    private mutating func begin(_ words: [String]) async throws {
        let goal: ValueWait.Goal
        switch words[1] {
        case "canary":
            let records = try await records()
            wait = try await CanaryWait(for: records.rollouts[0], records, store, now: now)
            return
        case "put": goal = .written(.keys([Data(words[2].utf8): Data(words[3].utf8)]))
        case "del": goal = .written(.keys([Data(words[2].utf8): nil]))
        case "keys": goal = .current(.ranges(Subtree(text: words[2]).ranges), name: words[2])
        case "abort":
            goal = .reverted(
                .keys(Set(try await records().rollouts[0].values.map(StoredRollout.stableKey))))
        default: goal = .application
        }
        var values = ValueWait(for: goal, of: words[1] == "app" ? [words[2]] : [], store) { $0 }
        if case .written = goal { values.expect(try await records(), now: now) }
        if ["put", "del", "abort"].contains(words[1]) {
            try await play(words.dropFirst().joined(separator: " "))
        }
        wait = values
    }
}
