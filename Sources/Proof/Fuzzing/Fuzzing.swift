// Fuzzing: malformed input for every decoder of external data.
//
// A `FuzzTarget` covers one decoder. It supplies valid inputs, mutates them so that the code
// guarded by lengths and checksums is still reached, and checks the properties that must hold for
// any input. `Fuzzer` generates the cases: the same target, corpus and seed give the same cases on
// every machine. The tests run a fixed number of cases, and `kvfuzz` runs any number.
//
// Guarantees
// - A case is only a byte string. Times, chunk sizes and responses are derived from it, so one file
//   reproduces a failure.
// - The code under test is the unmodified production code.
//
// Limits
// - Traps are not caught and end the process. `kvfuzz` therefore runs the cases in a child process,
//   which records each case before running it.
// - Code coverage is not measured. Instead, each target reports the behaviour of a case, and inputs
//   that produce new behaviour are kept and mutated further.

/// A decoder of external input, with its seeds, mutations and properties.
public protocol FuzzTarget: Sendable {
    /// The target's name on the command line, and the name of its corpus directory.
    var name: String { get }
    /// A short description of the input and the checked properties.
    var summary: String { get }
    /// Byte strings that are common in the format, for the mutator to insert.
    var tokens: [[UInt8]] { get }
    /// Returns valid inputs, from Martlet's encoders and from real exchanges.
    func seeds() -> [[UInt8]]
    /// Returns a mutated copy of an input. The target decides how much of the format to preserve.
    func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8]
    /// Runs the code under test on an input and checks the target's properties.
    ///
    /// - Throws: The violated property.
    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour
}

extension FuzzTarget {
    /// No tokens, by default.
    public var tokens: [[UInt8]] { [] }

    /// Mutates the input as unstructured bytes, by default.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        mutator.damage(input)
    }
}

/// A violation of a property that must hold for every input.
public struct PropertyViolation: Error, Equatable, CustomStringConvertible {
    /// The violated property.
    public let property: String
    /// The observed behaviour.
    public let seen: String

    /// Creates a violation of `property`, with the observed behaviour.
    public init(_ property: String, seen: String = "") {
        self.property = property
        self.seen = seen
    }

    /// The property and the observed behaviour on one line.
    public var description: String { seen.isEmpty ? property : "\(property): \(seen)" }
}

/// Throws a violation of `property` unless the condition holds.
public func require(
    _ condition: Bool, _ property: @autoclosure () -> String, _ seen: @autoclosure () -> String = ""
) throws(PropertyViolation) {
    guard condition else { throw PropertyViolation(property(), seen: seen()) }
}

/// The observable behaviour of a case, used to distinguish it from other cases.
public struct Behaviour: Equatable, Sendable {
    /// Whether the input was accepted as valid.
    public var isAccepted: Bool
    /// The kinds of events that occurred.
    public var trace: BehaviourTrace

    /// Creates a behaviour with the events recorded in `trace`.
    public init(isAccepted: Bool, _ trace: BehaviourTrace = BehaviourTrace()) {
        self.isAccepted = isAccepted
        self.trace = trace
    }
}

/// Records the features of a case: each kind of event, each pair of consecutive kinds, and the
/// magnitude of each kind's count. The fuzzer keeps a case that has a new feature.
public struct BehaviourTrace: Equatable, Sendable {
    private var counts: [String: Int] = [:]
    private var last: UInt64 = 0
    private(set) var features: Set<UInt64> = []

    /// Creates an empty trace.
    public init() {}

    /// Records an event or error. `kind` must name its category and contain no input data.
    public mutating func note(_ kind: String) {
        let count = counts[kind, default: 0] + 1
        counts[kind] = count
        let hash = stableHash(kind)
        features.insert(last &* 31 ^ hash)
        // The first, second, fourth, eighth… occurrence is each a separate feature.
        if count & (count - 1) == 0 {
            features.insert(hash &+ UInt64(count) &* 0x9e37_79b9_7f4a_7c15)
        }
        last = hash
    }
}

/// Returns the FNV-1a hash of a string. Unlike `Hasher`, it is the same in every process.
public func stableHash(_ text: String) -> UInt64 {
    stableHash(Array(text.utf8))
}

/// Returns the FNV-1a hash of bytes. Unlike `Hasher`, it is the same in every process.
public func stableHash(_ bytes: [UInt8]) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3 }
}
