import KVClient
import MartletFilePlanning
import MartletTemplateFunctions

/// What the `TemplateEngine` hands to the `FileDeployer` at once, by the templates' destinations.
struct RenderingPass {
    struct Rendering {
        let contents: [UInt8]
        let inputs: InputDigest
        /// The files of `writeToFile`.
        var files: [WrittenFile] = []
        var redactor = ValueRedactor()
        /// The revisions of the key changes that caused it.
        var revisions: Set<Int64> = []
    }

    /// The new and edited definitions, and nil for the removed ones.
    var definitions: [String: TemplateDefinition?] = [:]
    /// The destinations of all templates in the order of their definitions, if those have changed.
    var order: [String]?
    /// Whether no definition can be missing from `order`.
    var isOrderComplete: Bool = false
    var renderings: [String: Rendering] = [:]
    /// Whether an operator has asked to try failed contents again, and to replace edited files.
    var retriesFailures: Bool = false

    var isEmpty: Bool { order == nil && renderings.isEmpty && !retriesFailures }
}

extension TemplateDefinition.Action {
    /// Identifies the command, whatever its timeout. A release that computes another identifier for
    /// the same definition would reload every service at the upgrade.
    var identifier: String {
        let parts: [[String]] = [
            words, ["\(environment.isPristine)"], environment.allowlist, environment.denylist,
            environment.custom.map { "\($0)=\($1)" }.sorted(),
        ]
        let text: String = parts.flatMap { ["\($0.count)"] + $0 }.joined(separator: "\0")
        return String(StableHash.of(text), radix: 16)
    }
}

extension FileSettings {
    init(_ definition: TemplateDefinition, template: String) {
        let isStaged: Bool = FileInstaller(definition: definition).checksStagedFile
        self.init(
            template: template, command: definition.reload?.identifier,
            check: definition.check.map { isStaged ? .staged : .inPlace($0.identifier) })
    }
}
