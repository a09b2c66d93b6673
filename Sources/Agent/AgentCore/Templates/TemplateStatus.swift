import MartletFilePlanning

/// The status of a rendered file.
package struct TemplateStatus: Sendable {
    package let path: String
    /// Whether the file is up to date and has been reloaded.
    package let isUpToDate: Bool
    /// The status in words, or the reason for a failure.
    package let text: String
    /// Whether an ordinary update is under way, so that nothing is wrong with the file so far.
    var isUpdating: Bool = false
}

extension TemplateStatus {
    /// - Parameters:
    ///   - file: nil until the deployer has the template.
    ///   - caveat: why an installed file may differ from the store.
    init(
        of template: WatchedTemplate, file: FileDeployer.Status?, caveat: String?,
        isOverwritten: Bool
    ) {
        path = template.definition.destination
        let condition: PlannedFile.Condition = file?.condition ?? .waiting
        let caveat: String? = isOverwritten ? FileDeployer.overwrittenText : caveat
        isUpToDate = condition == .upToDate && caveat == nil && template.problem == nil
        isUpdating =
            [.due, .installed].contains(condition) && caveat == nil && template.problem == nil
        if let problem = template.problem {
            text =
                problem.text + (template.usesEarlier ? "; rendering the last valid template" : "")
            return
        }
        switch condition {
        case .waiting: text = "not rendered yet"
        case .due: text = "installing a new file"
        case .upToDate: text = caveat ?? "up to date"
        case .installed: text = "installed; waiting for the reload command"
        case .failed(let reason) where isOverwritten:
            text = "\(reason); \(FileDeployer.overwrittenText)"
        case .failed(let reason): text = reason + (file?.advice ?? "")
        }
    }
}

extension RolloutFeedback.FileState {
    /// Nil while the file is being updated.
    init?(of template: WatchedTemplate, file: FileDeployer.Status?) {
        switch (template.blockingProblem, file?.condition) {
        case (.fault(let text), _):
            self = .failed(.init(text: text, attempt: template.problemCount))
        case (.missingData, _): self = .missingData
        case (nil, nil), (nil, .waiting), (nil, .due), (nil, .installed): return nil
        case (nil, .failed(let reason)):
            self = .failed(.init(text: reason, attempt: file?.version ?? 0))
        case (nil, .upToDate): self = .upToDate
        }
    }
}
