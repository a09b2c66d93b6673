import MartletTestSupport

/// Generates and runs the test cases of one target.
public struct Fuzzer {
    /// The code under test.
    public let target: any FuzzTarget
    /// The seed from which every case is derived.
    public let seed: UInt64
    /// The number of cases generated so far.
    public private(set) var caseCount = 0
    /// The number of cases that the target accepted as valid input.
    public private(set) var acceptedCount = 0
    /// The inputs to mutate: the seeds, the corpus, and inputs that produced new behaviour.
    private var pool: [[UInt8]]
    private let startCount: Int
    private var features: Set<UInt64> = []
    private var nextRetained = 0

    /// The limit on inputs kept for their new behaviour. Newer inputs replace older ones.
    static let maximumKept = 2_048

    /// Creates a fuzzer that starts from the target's seeds and a corpus. The order of the corpus
    /// affects the cases.
    public init(_ target: any FuzzTarget, seed: UInt64, corpus: [[UInt8]] = []) {
        self.target = target
        self.seed = seed
        pool = target.seeds() + corpus
        startCount = pool.count
    }

    /// The number of distinct behaviour features seen so far.
    public var featureCount: Int { features.count }

    /// The inputs that were kept because they produced new behaviour.
    public var kept: ArraySlice<[UInt8]> { pool[startCount...] }

    /// Returns the next case: first the unchanged seeds and corpus, then mutated inputs.
    public mutating func nextCase() -> [UInt8] {
        defer { caseCount += 1 }
        guard caseCount >= startCount else { return pool[caseCount] }
        let caseSeed = seed &+ UInt64(caseCount) &* 0x9e37_79b9_7f4a_7c15
        var mutator = Mutator(seed: caseSeed, pool: pool, tokens: target.tokens)
        // The most recently kept inputs are the most likely to reach new behaviour.
        let isRecent = pool.count > startCount && mutator.once(in: 3)
        let base =
            isRecent ? pool[pool.count - 1 - mutator.below(min(32, kept.count))] : mutator.other()
        return target.mutate(base, &mutator)
    }

    /// Runs a case, and keeps its input if it produces new behaviour.
    public mutating func run(_ input: [UInt8]) throws(PropertyViolation) {
        let behaviour = try target.run(input)
        if behaviour.isAccepted { acceptedCount += 1 }
        guard !behaviour.trace.features.isSubset(of: features) else { return }
        features.formUnion(behaviour.trace.features)
        guard caseCount > startCount else { return }
        if kept.count < Self.maximumKept {
            pool.append(input)
        } else {
            pool[startCount + nextRetained] = input
            nextRetained = (nextRetained + 1) % Self.maximumKept
        }
    }

    /// Generates and runs cases until `count` have run. Calls `before` ahead of each case.
    ///
    /// - Throws: The first property violation, with its case.
    public mutating func run(
        cases count: Int, before: (Int, [UInt8]) -> Void = { _, _ in }
    ) throws(FuzzFailure) {
        while caseCount < count {
            let number = caseCount
            let input = nextCase()
            before(number, input)
            do throws(PropertyViolation) {
                try run(input)
            } catch {
                throw FuzzFailure(
                    target: target.name, seed: seed, number: number, input: input, breach: error)
            }
        }
    }
}

/// A case that violated a property.
public struct FuzzFailure: Error, CustomStringConvertible {
    /// The target's name.
    public let target: String
    /// The fuzzer's seed.
    public let seed: UInt64
    /// The case's number under that seed.
    public let number: Int
    /// The input of the case.
    public let input: [UInt8]
    /// The violated property.
    public let breach: PropertyViolation

    /// The failure, with everything needed to reproduce it.
    public var description: String {
        "\(target), seed \(seed), case \(number): \(breach); input \(hexadecimal(input))"
    }
}

/// Encodes bytes as lowercase hexadecimal digits.
public func hexadecimal(_ bytes: [UInt8]) -> String {
    let digits = Array("0123456789abcdef".utf8)
    return String(
        decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
}
