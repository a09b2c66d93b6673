import MartletConfigDocuments
import MartletSettings
import MartletTemplateFunctions

/// consul-template's top-level `wait` and `default_delimiters`. Because it merges the files of a
/// directory, they apply to the templates of all files in and below the file's directory.
package struct TemplateDefaults: DefinitionFragment {
    /// The debounce periods.
    struct Wait: Equatable, Sendable {
        var minimum = Duration.zero
        var maximum = Duration.zero
    }

    /// The directory, with a trailing slash.
    package let scope: String
    fileprivate let path: String
    fileprivate let wait: Wait?
    fileprivate var left = ""
    fileprivate var right = ""

    var isEmpty: Bool { wait == nil && left.isEmpty && right.isEmpty }

    init(_ file: inout FileObject, path: String) throws(DefinitionError) {
        self.path = path
        scope = PathName.directory(of: path)
        wait = try Wait(&file)
        guard let node = file.take("default_delimiters") else { return }
        var delimiters = try FileObject(node, "default_delimiters")
        left = try delimiters.string("left") ?? ""
        right = try delimiters.string("right") ?? ""
        try delimiters.finish()
    }
}

extension TemplateDefaults.Wait {
    /// Reads `wait: 5s:10s`, or an object with `min` and `max`; nil if the setting is absent.
    init?(_ object: inout FileObject) throws(DefinitionError) {
        guard let node = object.take("wait"), !node.isBlank else { return nil }
        let times: [Duration?]
        if case .text(let text) = node.content {
            times = text.split(separator: ":").map { GoDuration.parse($0.filter { $0 != " " }) }
        } else {
            var wait = try FileObject(node, "wait")
            let isEnabled = try wait.bool("enabled") ?? true
            let minimum = try wait.duration("min") ?? .zero
            let maximum = try wait.duration("max")
            try wait.finish()
            let bounds: [Duration?] = maximum == nil ? [minimum] : [minimum, maximum]
            times = isEnabled ? bounds : [.zero]
        }
        guard let first = times.first ?? nil, times.count <= 2, let last = times.last ?? nil else {
            throw DefinitionError(
                line: node.line, cause: "wait is invalid", remedy: "write it as 5s:10s")
        }
        self.init(minimum: first, maximum: times.count == 2 ? last : first * 4)
    }
}

extension TemplateDefinition {
    mutating func apply(_ wait: TemplateDefaults.Wait) {
        quietTime = wait.minimum
        longestWait = wait.maximum
        hasWait = true
    }

    /// A template's own settings take precedence, then its file's, then those of later files.
    package static func applyFragments(in content: inout ParsedFile<TemplateDefinition>) {
        for index in content.items.indices {
            var template = content.items[index]
            let own = content.fragments.filter { $0.path == template.origin }
            let shared = content.fragments.reversed().filter {
                template.dialect == .consulTemplate && template.origin.hasPrefix($0.scope)
            }
            for defaults in own + shared {
                if !template.hasWait, let wait = defaults.wait { template.apply(wait) }
                if template.left.isEmpty { template.left = defaults.left }
                if template.right.isEmpty { template.right = defaults.right }
            }
            content.items[index] = template
        }
    }
}
