import Foundation
import MartletFuzzing
import Testing

/// Returns the corpus of a target, sorted by file name.
func corpus(_ target: String) throws -> [(name: String, input: [UInt8])] {
    let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appending(path: "Corpus/\(target)")
    guard FileManager.default.fileExists(atPath: directory.path) else { return [] }
    return try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted().map {
        name in
        (name, [UInt8](try Data(contentsOf: directory.appending(path: name))))
    }
}

/// Targets for code in executables, which `kvfuzz` cannot import, and for certificates. Their parser
/// has no unsafe buffers, and would add BoringSSL to the debug build of `kvfuzz`.
let furtherTargets: [any FuzzTarget] = [
    PeerFramingTarget(), TxnTextTarget(), DefinitionTarget.hcl, DefinitionTarget.toml,
    TemplateTarget(), DNSQuestionTarget(), CheckTarget(source: .request),
    CheckTarget(source: .file), CertificateTarget(),
]

/// The number of cases per target, chosen so that each target takes about a second at most.
private let caseCounts = [
    "requests": 1_000, "messages": 1_000, "http2-server": 400, "http2-client": 200,
    "grpc-framing": 1_000, "hpack": 500, "log": 500, "log-damage": 500, "snapshot-file": 800,
    "snapshot-content": 800, "entries": 80, "calls": 50, "peers": 60, "peer-framing": 1_500,
    "txn-text": 1_000, "etcd-backup": 1_500, "certificates": 3_000, "json": 2_000,
    "value-rules": 3_000, "hcl": 600, "toml": 600, "template": 1_500, "dns-question": 3_000,
    "registration": 500, "check-definition": 800,
]

@Suite("Fuzzing")
struct FuzzTests {
    static let targets = (Targets.all + furtherTargets).map(\.name)

    private func target(_ name: String) throws -> any FuzzTarget {
        try #require((Targets.all + furtherTargets).first { $0.name == name })
    }

    @Test("every property holds for the corpus", arguments: targets)
    func replay(name: String) throws {
        let target = try target(name)
        let inputs = try corpus(name)
        #expect(!inputs.isEmpty)
        for (file, input) in inputs {
            do {
                _ = try target.run(input)
            } catch {
                Issue.record("\(name)/\(file): \(error)")
            }
        }
    }

    @Test("the etcd-backup seed with users passes the whole import")
    func etcdUsers() throws {
        let target = EtcdBackupTarget()
        #expect(try target.run(try #require(target.seeds().last)).isAccepted)
    }

    @Test("every property holds for mutated inputs", arguments: targets)
    func damaged(name: String) throws {
        let count = try #require(caseCounts[name])
        var fuzzer = Fuzzer(try target(name), seed: 1, corpus: try corpus(name).map(\.input))
        try fuzzer.run(cases: count)
        // The mutations must produce both valid and invalid inputs.
        #expect(fuzzer.acceptedCount > 0 && fuzzer.acceptedCount < count)
        #expect(fuzzer.featureCount > 10)
    }

    @Test(
        "the same seed generates the same cases, and another seed different ones",
        arguments: targets)
    func determinism(name: String) throws {
        func digests(_ seed: UInt64) throws -> [UInt64] {
            var fuzzer = Fuzzer(try target(name), seed: seed)
            var digests: [UInt64] = []
            try fuzzer.run(cases: fuzzer.target.seeds().count + 10) { _, input in
                digests.append(stableHash(input))
            }
            return digests
        }
        let first = try digests(5)
        #expect(try digests(5) == first)
        #expect(try digests(6) != first)
    }

    @Test("a property violation ends the run and identifies the case")
    func failure() {
        struct Broken: FuzzTarget {
            let name = "broken"
            let summary = "fails at every input that begins with an odd byte"
            func seeds() -> [[UInt8]] { [[2, 4], [6]] }
            func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
                try require((input.first ?? 0) % 2 == 0, "inputs begin with an even byte")
                return Behaviour(isAccepted: true)
            }
        }
        var fuzzer = Fuzzer(Broken(), seed: 3)
        var last: (number: Int, input: [UInt8])?
        do {
            try fuzzer.run(cases: 1_000) { last = ($0, $1) }
            Issue.record("the fuzzer found no violation")
        } catch {
            #expect(error.number == last?.number && error.input == last?.input)
            #expect(error.breach == PropertyViolation("inputs begin with an even byte"))
        }
    }
}
