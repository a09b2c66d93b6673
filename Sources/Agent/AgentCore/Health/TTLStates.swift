import FoundationEssentials
import Logging
import MartletTextDecoding

/// The last state of each TTL check, in memory and in its file.
struct TTLStates {
    private let file: TTLStateFile?
    private var states: [ExactText: TTLStateFile.State]
    /// The keys whose states come from before the restart, and have not been resumed.
    private var unclaimed: Set<ExactText>
    /// Whether the file lacks a change.
    private(set) var isDirty: Bool = false

    init(_ file: TTLStateFile?) {
        self.file = file
        states = file?.read() ?? [:]
        unclaimed = Set(states.keys)
    }

    /// The state from before the restart. Only the first call for a check returns it.
    mutating func resume(_ key: ExactText) -> TTLStateFile.State? {
        unclaimed.remove(key).flatMap { states[$0] }
    }

    subscript(key: ExactText) -> TTLStateFile.State? {
        get { states[key] }
        set {
            states[key] = newValue
            isDirty = true
        }
    }

    /// Drops the states of all other checks.
    mutating func keep(_ keys: Set<ExactText>) {
        for key in states.keys where !keys.contains(key) { self[key] = nil }
    }

    mutating func save(_ log: Logger) {
        if isDirty { file?.write(states, log) }
        isDirty = false
    }
}
