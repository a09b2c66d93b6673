import Glibc
import MartletGoTemplate
import MartletTemplateFunctions

/// A parsed template.
struct LoadedTemplate {
    /// The result of rendering.
    enum Outcome {
        case complete([UInt8], files: [WrittenFile])
        /// These function calls are waiting for data.
        case waiting([String])
        case failed(DefinitionError)
    }

    private let definition: TemplateDefinition
    /// The template's text; nil if its file is unreadable or still being written.
    let source: [UInt8]?
    /// Nil while its file is being written.
    private let template: Result<ConfigurationTemplate, DefinitionError>?

    /// Uses an earlier text in place of the definition's.
    init(_ definition: TemplateDefinition, source: [UInt8]) {
        self.definition = definition
        self.source = source
        template = Self.parse(source, definition)
    }

    init(_ definition: TemplateDefinition, files: SettledFiles = SettledFiles(.immediate)) {
        self.definition = definition
        switch definition.source {
        case .text(let text):
            source = Array(text.utf8)
            template = Self.parse(source, definition)
        case .file(let path):
            let file: LocalFile? = files.file(.contents(path))
            // An edited definition may not suit the earlier text.
            let isChanging: Bool = file == nil || files.isBeingWritten(.contents(path))
            source = isChanging ? nil : file?.bytes
            template = isChanging ? nil : Self.parse(source, definition)
        }
    }

    private static func parse(
        _ bytes: [UInt8]?, _ definition: TemplateDefinition
    ) -> Result<ConfigurationTemplate, DefinitionError> {
        let name: String =
            switch definition.source {
            case .text: "contents of " + definition.destination
            case .file(let path): path
            }
        guard let bytes else {
            return .failure(DefinitionError(file: name, cause: "cannot read the template"))
        }
        let template = parse(bytes, name: name, definition, as: definition.dialect)
        guard case .failure = template, definition.isDialectGuessed else { return template }
        let other = parse(
            bytes, name: name, definition,
            as: definition.dialect == .confd ? .consulTemplate : .confd)
        if case .success = other { return other }
        return template
    }

    private static func parse(
        _ bytes: [UInt8], name: String, _ definition: TemplateDefinition,
        as dialect: ConfigurationTemplate.Dialect
    ) -> Result<ConfigurationTemplate, DefinitionError> {
        do throws(TemplateError) {
            let template = try ConfigurationTemplate(
                bytes, name: name, dialect: dialect,
                delimiters: Delimiters(left: definition.left, right: definition.right),
                failsOnMissingKey: definition.failsOnMissingKey)
            for pattern in definition.deniedFunctions {
                guard let call = template.calls.first(where: { fnmatch(pattern, $0.name, 0) == 0 })
                else { continue }
                return .failure(
                    DefinitionError(
                        file: name, cause: "the function \(call.name) is in function_denylist",
                        remedy: "remove the call, or the denylist entry"))
            }
            return .success(template)
        } catch {
            return .failure(fault(error))
        }
    }

    var isBeingWritten: Bool { template == nil }

    /// The definition with the dialect that the template was parsed in.
    var effectiveDefinition: TemplateDefinition {
        var effective = definition
        if case .success(let template) = template { effective.dialect = template.dialect }
        return effective
    }

    private static func fault(_ error: TemplateError, revealsValues: Bool = false)
        -> DefinitionError
    {
        // The message names file, line and column, as Go's programs do.
        DefinitionError(
            cause: revealsValues ? error.message : error.redactedMessage, remedy: error.remedy ?? ""
        )
    }

    /// - Parameter revealsValues: whether messages may quote data, for output to a terminal.
    func render(_ view: TemplateView, revealsValues: Bool = false) -> Outcome {
        guard let template else { return .waiting(["the template's file to stop changing"]) }
        do throws(DefinitionError) {
            let template = try template.get()
            do throws(TemplateError) {
                switch try template.render(with: view) {
                case .complete(let text, let files): return .complete(text, files: files)
                case .waiting(let calls):
                    // A computed argument may contain a value.
                    let literal = Set(template.calls.map(\.description))
                    let names = calls.map(\.call.description)
                    let computed = names.filter { !literal.contains($0) }.joined(separator: ", ")
                    guard !revealsValues, !computed.isEmpty else { return .waiting(names) }
                    return .waiting(
                        names.filter(literal.contains) + [view.redactor.redact(computed)])
                }
            } catch {
                return .failed(Self.fault(error, revealsValues: revealsValues))
            }
        } catch {
            return .failed(error)
        }
    }
}
