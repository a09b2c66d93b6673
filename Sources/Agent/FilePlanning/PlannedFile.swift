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
    var judgedVersion: Int = 0
    var revisions: Set<Int64> = []
    /// The change that `desired` belongs to, until it is loaded.
    var change: Int?
    /// Whether no round has begun with `desired`.
    var isNew: Bool = false
    var failure: String?
    var isRemoved: Bool = false

    package var condition: Condition {
        if desired == nil { return .waiting }
        if let failure { return .failed(failure) }
        if isSettled { return .upToDate }
        return holdsDesired && !record.isLoaded ? .installed : .due
    }

    var holdsDesired: Bool { installed == desired.map(FileContents.bytes) }

    var isSettled: Bool { change == nil && record.isFinished }

    /// Whether the disk may differ from `installed` because of the agent itself.
    package var mayBeWritten: Bool { (isInRound && !isSettled) || record.beforeCheck != nil }

    /// The change in which an earlier run of the agent tried these contents.
    func savedChange(of contents: [UInt8]) -> Int? {
        guard desired == nil, let attempt = record.attempt else { return nil }
        return attempt.digest == FileRecord.Attempt.digest(of: contents) ? attempt.change : nil
    }

    mutating func endChange() {
        change = nil
        isNew = false
        record.attempt = nil
    }
}
