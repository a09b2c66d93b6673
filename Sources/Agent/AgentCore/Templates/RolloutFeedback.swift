import KVRollouts

/// Decides, without I/O, whether to report the latest values of a prefix as applied or as failed. A
/// failure report stops a rollout.
struct RolloutFeedback {
    /// Why a file is not up to date.
    struct Failure: Equatable {
        let text: String
        /// Identifies the attempt, because the same message may later refer to other values.
        let attempt: Int
    }

    /// The state of a file after rendering, installation and reload have finished.
    enum FileState: Equatable {
        case upToDate
        case failed(Failure)
        /// Other data is missing, so it is unknown whether the values work.
        case missingData
    }

    enum Report: Equatable {
        case applied(Int64)
        case failed(String, at: Int64)
    }

    /// The revision of the latest update.
    private(set) var revision: Int64 = 0
    /// The number of updates. Revisions cannot serve instead, because a stopped rollout restores
    /// values with older revisions.
    private(set) var updateCount = 0
    /// The update with which each file was last tried, and the result, by path.
    private var tried: [String: (update: Int, failure: Failure?)] = [:]
    /// The update that was reported as applied; nil if a file has failed since.
    private var accepted: Int?

    /// A key has an effect if a template reads it. Rendering would tell more, but would run untested
    /// values through the templates of nodes that are no canaries.
    static func comparison(for templates: [Set<TemplateDependency>]) -> StagedChange.Comparison {
        { one, other in
            let changed: Set<[UInt8]> = Set(one.keys.filter { one[$0] != other[$0] })
            return templates.joined().contains { $0.isAffected(changed) }
        }
    }

    mutating func recordUpdate(_ revision: Int64) {
        self.revision = revision
        updateCount += 1
    }

    /// The report to send. It is nil if it has been sent already, or if the values did not cause
    /// the failure: it existed before them, or began after they had worked.
    func report(_ files: [String: FileState]) -> Report? {
        for (path, state) in files.sorted(by: { $0.key < $1.key }) {
            guard case .failed(let failure) = state else { continue }
            let last = tried[path]
            if last?.update != updateCount, last?.failure != failure {
                return .failed("\(path): \(failure.text)", at: revision)
            }
        }
        guard accepted != updateCount, files.values.allSatisfy({ $0 == .upToDate }) else {
            return nil
        }
        return .applied(revision)
    }

    /// Why the first of these files is not up to date; empty if all are.
    static func obstacle(in files: [String: FileState]) -> String {
        for (path, state) in files.sorted(by: { $0.key < $1.key }) {
            switch state {
            case .upToDate: continue
            case .failed(let failure): return "\(path): \(failure.text)"
            case .missingData: return "\(path) waits for missing data"
            }
        }
        return ""
    }

    /// Records that these states have been reported.
    ///
    /// - Parameter update: the update count at that time.
    mutating func settle(_ files: [String: FileState], _ update: Int) {
        tried = tried.filter { files[$0.key] != nil }
        for (path, state) in files {
            switch state {
            case .upToDate: tried[path] = (update, nil)
            case .failed(let failure): tried[path] = (update, failure)
            case .missingData: continue
            }
        }
        if files.values.allSatisfy({ $0 == .upToDate }) {
            accepted = update
        } else if files.values.contains(where: { $0 != .upToDate && $0 != .missingData }) {
            accepted = nil
        }
    }
}
