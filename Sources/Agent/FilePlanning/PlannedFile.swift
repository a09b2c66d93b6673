/// The planner's state of one destination.
package struct PlannedFile: Sendable {
    package enum Condition: Equatable, Sendable {
        /// The file has not been rendered yet.
        case waiting
        /// The file is rendered, but not installed yet.
        case due
        /// The file is installed, but the reload command has not succeeded since.
        case installed
        case upToDate
        case failed(String)
    }

    /// How far `desired` has got. The numbers identify its change.
    enum Progress: Equatable {
        /// It is loaded, or an operator has replaced it, or there is none.
        case done
        /// No round has begun with it.
        case new(Int)
        /// It is in its first round, or has failed.
        case tried(Int)
    }

    package internal(set) var settings: FileSettings
    package internal(set) var record: FileRecord
    /// What the disk holds between rounds, unless another program has written it.
    package internal(set) var installed: FileContents
    package internal(set) var desired: [UInt8]?
    /// Rises with each new `desired`, and so identifies the contents that a failure refers to.
    package internal(set) var version: Int = 0
    package internal(set) var isInRound: Bool = false
    /// Whether someone has repaired it by hand after a failure.
    package internal(set) var isEdited: Bool = false
    /// The latest version that has been installed or rejected.
    var decidedVersion: Int = 0
    /// The latest version that has changed together with its companion.
    var joinedVersion: Int = 0
    var revisions: Set<Int64> = []
    var progress: Progress = .done
    /// The passes for which no round has begun.
    var passes: ClosedRange<Int>?
    /// Those of the latest pass, after those of the first that its command has yet to load.
    var laterCommands: [LaterCommands] = []
    var failure: String?
    var isRemoved: Bool = false

    package var condition: Condition {
        if desired == nil { return .waiting }
        if let failure { return .failed(failure) }
        if isSettled { return .upToDate }
        return holdsDesired && !record.isLoaded ? .installed : .due
    }

    /// The change that `desired` belongs to, until it is loaded.
    var change: Int? {
        switch progress {
        case .done: nil
        case .new(let change), .tried(let change): change
        }
    }

    var isNew: Bool { if case .new = progress { true } else { false } }

    var holdsDesired: Bool { installed == desired.map(FileContents.bytes) }

    var isSettled: Bool { progress == .done && record.isFinished }

    /// Whether the disk may differ from `installed` because of the agent itself.
    package var mayBeWritten: Bool { (isInRound && !isSettled) || record.beforeCheck != nil }

    func checkInvariants() {
        precondition(desired != nil || progress == .done, "a change has no contents")
        precondition(!isEdited || progress == .done, "a round could overwrite a repair")
        precondition(decidedVersion <= version, "a version is decided before it is rendered")
    }
}
