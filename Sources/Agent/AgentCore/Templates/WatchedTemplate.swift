import KVClient
import Logging

/// A template, and what its last rendering has found.
struct WatchedTemplate {
    /// Why a template has produced no file.
    enum Problem: Equatable {
        /// Data is missing that may still appear.
        case missingData(String)
        /// The template fails with the current values.
        case fault(String)

        var text: String {
            switch self {
            case .missingData(let text), .fault(let text): text
            }
        }
    }

    /// The data of one rendering.
    struct Inputs {
        let catalog: TemplateCatalog?
        let isAfterOutage: Bool
        /// The last text whose file was loaded.
        let validText: [UInt8]?
        let makeView: (TemplateDefinition, TemplateCatalog?) -> TemplateView
    }

    let definition: TemplateDefinition
    var template: LoadedTemplate
    var emptyServices: EmptyServiceGuard
    private(set) var dependencies: Set<TemplateDependency> = []
    /// The key prefixes of the dependencies.
    private(set) var prefixes: Set<[UInt8]> = []
    /// The distinct lengths of the prefixes that the template lists.
    private var listingLengths: Set<Int> = []
    private(set) var readsCatalog: Bool = false
    private(set) var localInputs: [LocalInput]
    private(set) var hosts: [String] = []
    /// The services and calls whose earlier instances the file has.
    private(set) var retained: [String] = []
    /// Whether the last rendering was offered earlier instances, even if it took none.
    private(set) var isGuarded: Bool = false
    /// That of the current text.
    private(set) var problem: Problem?
    private(set) var problemCount: Int = 0
    /// Whether the file is up to date with an earlier text, despite the problem.
    private(set) var usesEarlier: Bool = false
    /// True from a rendering until the deployer has received the result.
    var isRendering: Bool = false
    /// The revisions of the key changes since the last rendering.
    var revisions: Set<Int64> = []
    /// Whether a local input has changed since the last rendering.
    var hasNewFiles: Bool = false

    /// Why the file is not rendered.
    var blockingProblem: Problem? { usesEarlier ? nil : problem }

    init(_ definition: TemplateDefinition, files: SettledFiles, emptyServices: EmptyServiceGuard) {
        self.definition = definition
        self.emptyServices = emptyServices
        template = LoadedTemplate(definition, files: files)
        localInputs = [definition.sourceFile].compactMap(\.self)
    }

    func reads(anyOf keys: Set<[UInt8]>) -> Bool {
        keys.contains { key in
            dependencies.contains(.key(key))
                || listingLengths.contains {
                    $0 <= key.count && dependencies.contains(.prefix(Array(key[..<$0])))
                }
        }
    }

    func reads(under prefix: [UInt8]) -> Bool {
        prefixes.contains(prefix) || prefixes.contains { $0.starts(with: prefix) }
    }

    /// Returns nil if neither the current text nor the earlier one produces a file.
    mutating func render(_ inputs: Inputs, log: Logger) -> RenderingPass.Rendering? {
        let causes: Set<Int64> = exchange(&revisions, with: [])
        hasNewFiles = false
        var used: LoadedTemplate = template
        var (view, outcome) = render(template, inputs)
        var read: Set<TemplateDependency> = view.dependencies
        let current: Problem? = problem(in: outcome)
        if current != problem {
            problemCount += 1
            // A prefix that the template reads for the first time is only being loaded.
            report(
                current,
                hasLostData: problem == nil && !dependencies.isEmpty
                    && read.isSubset(of: dependencies), to: log)
            problem = current
        }
        if current != nil, !template.isBeingWritten, let text = inputs.validText,
            text != template.source
        {
            used = LoadedTemplate(definition, source: text)
            (view, outcome) = render(used, inputs)
            read.formUnion(view.dependencies)
        }
        if read != dependencies { setDependencies(read) }
        isRendering = false
        usesEarlier = false
        guard case .complete(let contents, let files) = outcome else { return nil }
        isRendering = true
        usesEarlier = current != nil
        recordInstances(of: view, log: log)
        var digest: InputDigest = view.inputs
        digest.add(bytes: used.source ?? [])
        return RenderingPass.Rendering(
            contents: contents, inputs: digest, files: files, redactor: view.redactor,
            revisions: causes)
    }

    private func render(_ text: LoadedTemplate, _ inputs: Inputs) -> (
        TemplateView, LoadedTemplate.Outcome
    ) {
        emptyServices.render(
            text, definition.keepsLastInstances, inputs.catalog, isAfterOutage: inputs.isAfterOutage
        ) { inputs.makeView(text.effectiveDefinition, $0) }
    }

    private func problem(in outcome: LoadedTemplate.Outcome) -> Problem? {
        switch outcome {
        case .complete: return nil
        case .failed(let fault): return .fault("\(fault)")
        case .waiting(let calls):
            let keys: String = definition.keys.joined(separator: ", ")
            return .missingData(
                "waiting for " + calls.joined(separator: ", ")
                    + (keys.isEmpty ? "" : "; its `keys` setting limits it to \(keys)"))
        }
    }

    private func report(_ problem: Problem?, hasLostData: Bool, to log: Logger) {
        switch problem {
        case .fault(let text): log.error("\(text)")
        case .missingData(let text) where hasLostData:
            log.warning(
                "keeping the file, and \(text)", metadata: ["file": "\(definition.destination)"])
        case .missingData, nil: break
        }
    }

    private mutating func setDependencies(_ new: Set<TemplateDependency>) {
        dependencies = new
        prefixes = Set(new.lazy.compactMap(\.prefix))
        listingLengths = Set(
            new.compactMap { if case .prefix(let start) = $0 { start.count } else { nil } })
        readsCatalog = new.contains(where: \.readsCatalog)
        localInputs = new.compactMap(\.localInput) + [definition.sourceFile].compactMap(\.self)
        hosts = new.compactMap { if case .host(let name) = $0 { name } else { nil } }
    }

    private mutating func recordInstances(of view: TemplateView, log: Logger) {
        let before: [String] = exchange(&retained, with: emptyServices.record(view))
        if let retention, retained != before {
            log.warning("\(retention)", metadata: ["file": "\(definition.destination)"])
        }
        isGuarded = view.catalog?.retained.isEmpty == false
    }

    /// Says which earlier instances the file has, if any.
    var retention: String? {
        retained.isEmpty
            ? nil
            : "no instance of \(retained.joined(separator: ", ")) is healthy; keeping the previous instances"
    }
}
