import FoundationEssentials
import MartletRollingCore

/// The value of one prefix, named after what it does to a program.
enum FleetValue: Hashable, Sendable {
    case good(Int)
    case crashes, hangs, killsKvctl, malformed, failsCheck
    /// It becomes ready, and crashes after this many milliseconds.
    case crashesAfter(Int)
    /// It hangs once it has been ready for this many milliseconds.
    case hangsAfter(Int)

    /// What the store has at first.
    static let initial: FleetValue = .good(0)
    /// What a cache file has kept from an earlier time.
    static let ancient: FleetValue = .good(-1)

    var isGood: Bool { if case .good = self { true } else { false } }
}

/// The values of the shared prefix, and of one region's.
struct FleetValues: ProgramValues {
    let prefixes: [Data]
    let layers: [FleetValue]
    var stagedRevisions: Set<Int64> = []

    var ignoredKeys: Set<Data> { [] }
    var behavior: FleetValue { layers.first { !$0.isGood } ?? layers[0] }

    static func == (left: FleetValues, right: FleetValues) -> Bool { left.layers == right.layers }

    func changedPrefixes(since other: FleetValues) -> [Data] {
        prefixes.indices.filter { layers[$0] != other.layers[$0] }.map { prefixes[$0] }
    }
}
