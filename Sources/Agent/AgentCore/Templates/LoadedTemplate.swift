import FoundationEssentials
import Glibc
import MartletGoTemplate
import MartletSecureTransport
import MartletTemplateFunctions

/// A parsed template, and the files that it depends on.
struct LoadedTemplate {
    /// The result of rendering.
    enum Outcome {
        case complete([UInt8], files: [WrittenFile])
        /// These function calls are waiting for data.
        case waiting([String])
        case failed(DefinitionError)
    }

    private let definition: TemplateDefinition
    /// The template's text; nil if its file is unreadable.
    private(set) var source: [UInt8]?
    private var template: Result<ConfigurationTemplate, DefinitionError>
    /// The modification stamps of the template source and of the files that it has read.
    private var stamps: [String: FileStamp] = [:]

    init(_ definition: TemplateDefinition) {
        self.definition = definition
        source = Self.read(definition.source)
        template = Self.parse(source, definition)
        if case .file(let path) = definition.source { stamps[path] = FileStamp(path) }
    }

    private static func read(_ source: TemplateDefinition.Source) -> [UInt8]? {
        switch source {
        case .text(let text): Array(text.utf8)
        case .file(let path): (try? Data(contentsOf: URL(filePath: path))).map { Array($0) }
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

    /// The directories of the files that the template depends on.
    var directories: Set<String> {
        Set(
            stamps.keys.map {
                $0.lastIndex(of: "/").map($0.prefix(through:)).map(String.init) ?? "."
            })
    }

    /// Starts tracking the files among these dependencies.
    mutating func track(_ questions: Set<TemplateDependency>) {
        for case .file(let path) in questions where stamps[path] == nil {
            stamps[path] = FileStamp(path)
        }
    }

    /// Returns whether any tracked file has changed, and parses the template again if its source
    /// has.
    mutating func hasChanged() -> Bool {
        let changed = stamps.keys.filter { stamps[$0] != FileStamp($0) }
        for path in changed { stamps[path] = FileStamp(path) }
        if case .file(let path) = definition.source, changed.contains(path) {
            source = Self.read(definition.source)
            template = Self.parse(source, definition)
        }
        return !changed.isEmpty
    }
}
