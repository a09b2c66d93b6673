import ArgumentParser
import Foundation
import MartletFuzzing

/// Runs fuzz targets for any number of cases, and replays failures.
@main
struct KVFuzz: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvfuzz",
        abstract: "Fuzzes Martlet's decoders and checks their properties.",
        subcommands: [ListCommand.self, RunCommand.self, ReplayCommand.self, CorpusCommand.self])

    /// Returns the target with this name, or throws an error that lists the targets.
    static func target(_ name: String) throws -> any FuzzTarget {
        guard let target = Targets.named(name) else {
            let names = Targets.all.map(\.name).joined(separator: ", ")
            throw ValidationError("unknown target \"\(name)\"; choose one of \(names)")
        }
        return target
    }

    /// Returns a target's corpus, sorted by file name. It is empty if the directory does not exist.
    static func corpus(_ folder: String, _ target: String) -> [[UInt8]] {
        let path = folder + "/" + target
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return names.sorted().compactMap { try? bytes(path + "/" + $0) }
    }

    static func bytes(_ path: String) throws -> [UInt8] {
        [UInt8](try Data(contentsOf: URL(fileURLWithPath: path)))
    }
}

/// The options that determine the generated cases.
struct CaseOptions: ParsableArguments {
    @Option(help: "The seed from which all cases are derived.")
    var seed: UInt64 = 1

    @Option(help: "The corpus directory, with one subdirectory per target.")
    var corpus = "Tests/Proof/FuzzingTests/Corpus"

    func fuzzer(_ name: String) throws -> Fuzzer {
        Fuzzer(try KVFuzz.target(name), seed: seed, corpus: KVFuzz.corpus(corpus, name))
    }
}

struct ListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Lists the targets and their properties.")

    func run() {
        for target in Targets.all { print("\(target.name): \(target.summary)") }
    }
}

struct ReplayCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay", abstract: "Runs one case again, in this process.")

    @Argument(help: "Name of the target.")
    var target: String

    @Argument(help: "A file with the input, or the number of a case for this seed.")
    var input: String

    @OptionGroup var options: CaseOptions

    func run() throws {
        if let number = Int(input) {
            // A case may be derived from earlier ones, so run those first.
            var fuzzer = try options.fuzzer(target)
            try fuzzer.run(cases: number)
            let bytes = fuzzer.nextCase()
            print(hexadecimal(bytes))
            try fuzzer.run(bytes)
        } else {
            let behaviour = try KVFuzz.target(target).run(KVFuzz.bytes(input))
            print(behaviour.isAccepted ? "accepted" : "refused")
        }
        print("every property holds")
    }
}

struct CorpusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "corpus",
        abstract: "Writes the seeds and the shortest inputs with new behaviour to the corpus.")

    @Argument(help: "Name of the target.")
    var target: String

    @Option(help: "The number of cases to run.")
    var cases = 20_000

    @Option(help: "The maximum number of inputs to write in addition to the seeds.")
    var limit = 12

    @OptionGroup var options: CaseOptions

    func run() throws {
        let folder = options.corpus + "/" + target
        try FileManager.default.createDirectory(
            atPath: folder, withIntermediateDirectories: true)
        var fuzzer = Fuzzer(try KVFuzz.target(target), seed: options.seed)
        try fuzzer.run(cases: cases)
        let found = fuzzer.kept.sorted { $0.count < $1.count }.prefix(limit)
        for bytes in fuzzer.target.seeds() + found {
            let digits = String(stableHash(bytes), radix: 16)
            try Data(bytes).write(to: URL(fileURLWithPath: "\(folder)/\(digits).bin"))
        }
    }
}
