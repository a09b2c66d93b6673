import MartletConfigDocuments
import MartletTemplateFunctions

/// A file of template definitions, with the setting names of consul-template or confd.
package struct TemplateFile {
    /// The definitions, before top-level defaults are applied.
    private(set) var unresolvedContent = ParsedFile<TemplateDefinition>()
    private let path: String

    /// The definitions, with only this file's top-level defaults applied.
    package var content: ParsedFile<TemplateDefinition> {
        var content = unresolvedContent
        TemplateDefinition.applyFragments(in: &content)
        return content
    }

    /// The supported file extensions.
    package static let extensions = [".yaml", ".yml", ".json", ".toml", ".hcl"]
    /// consul-template's settings for its own process and its connection to Consul. They are
    /// ignored, because the agent has flags instead.
    private static let ignoredSettings = [
        "consul", "log_level", "log_file", "syslog", "pid_file", "max_stale", "block_query_wait",
        "reload_signal", "kill_signal", "dump_signal", "deduplicate", "token", "auth", "ssl",
        "retry", "once", "parse_only", "template_error_fatal", "err_on_failed_lookup", "telemetry",
    ]
    private static let defaultTimeout = Duration.seconds(30)

    /// Parses a file, whose name determines the format.
    package init(_ bytes: [UInt8], path: String) {
        self.path = path
        do throws(DefinitionError) {
            var file = try FileObject(DocumentNode.definitions(bytes, name: path), "the file")
            let templates = ["template", "templates"].flatMap { file.elements($0) }
            let hasGlobalSettings = !file.remainingNames.isEmpty
            try readGlobalSettings(&file)
            if templates.isEmpty, !hasGlobalSettings {
                let cause = "the file defines no template"
                // consul-template's packages install files that hold only comments.
                guard path.hasSuffix(".hcl") else {
                    throw DefinitionError(
                        cause: cause,
                        remedy: "write `template:` and below it source and destination"
                    )
                }
                unresolvedContent.warnings.append(.warning(cause: cause))
            }
            for node in templates {
                do throws(DefinitionError) {
                    var template = try FileObject(node, "a template")
                    unresolvedContent.items.append(try read(&template))
                } catch {
                    unresolvedContent.errors.append(error)
                }
            }
        } catch {
            unresolvedContent.errors.append(error)
        }
    }

    /// Whether consul-template can read the file, which it cannot in YAML or TOML.
    private var isConsulTemplateFormat: Bool {
        [".hcl", ".json", ".conf", ".cfg"].contains(where: path.hasSuffix)
    }

    private mutating func readGlobalSettings(_ file: inout FileObject) throws(DefinitionError) {
        _ = file.discard(Self.ignoredSettings)
        for member in file.discard(["vault", "nomad"]) {
            unresolvedContent.warnings.append(
                .warning(
                    line: member.value.line,
                    cause: "\(member.name) is not supported, so this block is ignored",
                    remedy: "templates can use key or file instead"))
        }
        if let node = file.take("exec") {
            var exec = try FileObject(node, "exec")
            if try exec.bool("enabled") != false, exec.take("command")?.isBlank == false {
                var fault = DefinitionError(
                    line: node.line,
                    cause: "a top-level exec is not supported: the agent supervises no process",
                    remedy: "run the program as a service, and reload it with a template's command")
                fault.requiresTrust = true
                unresolvedContent.errors.append(fault)
            }
        }
        let defaults = try TemplateDefaults(&file, path: path)
        try file.finish()
        if !defaults.isEmpty { unresolvedContent.fragments.append(defaults) }
    }

    private func read(_ object: inout FileObject) throws(DefinitionError) -> TemplateDefinition {
        let usesConfdNames = object.remainingNames.contains("src")
        let source = try source(&object)
        guard let destination = try object.nonEmptyString("destination", "dest") else {
            throw DefinitionError(line: object.line, cause: "destination is missing")
        }
        var template = TemplateDefinition(source, destination: resolved(destination))
        template.origin = path
        try readDialect(&object, &template, usesConfdNames: usesConfdNames)
        template.deniedFunctions =
            try (object.strings("function_denylist") ?? [])
            + (object.strings("function_blacklist") ?? [])
        template.sandbox = try object.nonEmptyString("sandbox_path").map(resolved)
        template.left = try object.string("left_delimiter") ?? ""
        template.right = try object.string("right_delimiter") ?? ""
        template.failsOnMissingKey = try object.bool("error_on_missing_key") ?? false
        template.prefix = try object.string("prefix") ?? ""
        template.keys = try object.strings("keys") ?? []
        template.check = try action(&object, ["check", "check_cmd"])?
            .normalizing("src").expanding("dest", to: template.destination)
        template.reload = try reload(&object, destination: template.destination)
        template.access = try access(&object)
        template.keepsBackup = try object.bool("backup") ?? false
        template.isWrittenInPlace = try object.bool("in_place") ?? false
        template.keepsLastInstances =
            try object.bool("allow_empty").map { $0 ? .never : .eachCall } ?? .afterOutage
        if let wait = try TemplateDefaults.Wait(&object) { template.apply(wait) }
        // Directories are always created, and errors never stop the agent.
        for name in ["create_dest_dirs", "error_fatal"] { _ = object.take(name) }
        try object.finish()
        return template
    }

    // MARK: - Template

    private func source(
        _ object: inout FileObject
    ) throws(DefinitionError) -> TemplateDefinition.Source {
        let contents = try object.string("contents")
        let file = try object.nonEmptyString("source", "src")
        switch (file, contents) {
        case (let file?, nil), (let file?, ""):
            return .file(path.hasSuffix(".toml") ? besideConfd(file) : resolved(file))
        case (nil, let contents?): return .text(contents)
        case (nil, nil): throw DefinitionError(line: object.line, cause: "source is missing")
        case (.some, .some):
            throw DefinitionError(
                line: object.line, cause: "both source and contents are set", remedy: "remove one")
        }
    }

    /// Resolves a path relative to this file's directory.
    private func resolved(_ text: String) -> String {
        guard !text.hasPrefix("/"), let slash = path.lastIndex(of: "/") else { return text }
        return path[...slash] + text
    }

    /// confd keeps its templates in a directory next to `conf.d`, which can have subdirectories.
    private func besideConfd(_ name: String) -> String {
        guard !name.hasPrefix("/") else { return name }
        let written = PathName.directory(of: path)
        // The path as written can be relative to a directory inside `conf.d`.
        for directory in [written, PathName.real(PathName.clean(written)) ?? written] {
            let segments = directory.split(separator: "/", omittingEmptySubsequences: false)
            guard let index = segments.lastIndex(of: "conf.d") else { continue }
            let candidate = (segments[..<index] + ["templates", name[...]]).joined(separator: "/")
            let isDirectChild = directory == written && index == segments.count - 2
            if isDirectChild || PathName.real(resolved(name)) == nil { return candidate }
        }
        return resolved(name)
    }

    private func readDialect(
        _ object: inout FileObject, _ template: inout TemplateDefinition, usesConfdNames: Bool
    ) throws(DefinitionError) {
        if let name = try object.string("dialect") {
            guard let dialect = ConfigurationTemplate.Dialect(rawValue: name) else {
                throw DefinitionError(
                    line: object.line, cause: "unknown dialect \(name)",
                    remedy: "use consul-template or confd")
            }
            template.dialect = dialect
        } else if path.hasSuffix(".toml") {
            template.dialect = .confd
        } else if case .file(let name) = template.source, name.hasSuffix(".tmpl") {
            // Users of both tools choose this extension.
            let isConfd = usesConfdNames || !isConsulTemplateFormat
            template.dialect = isConfd ? .confd : .consulTemplate
            template.isDialectGuessed = true
        }
    }

    // MARK: - Commands

    private func action(
        _ object: inout FileObject, _ names: [String]
    ) throws(DefinitionError) -> TemplateDefinition.Action? {
        for name in names {
            guard let words = try object.strings(name), !words.joined().isEmpty else { continue }
            // A single string is a shell command; a list is a program with its arguments.
            return TemplateDefinition.Action(
                words: words.count == 1 ? ["/bin/sh", "-c", words[0]] : words,
                timeout: Self.defaultTimeout)
        }
        return nil
    }

    private func reload(
        _ object: inout FileObject, destination: String
    ) throws(DefinitionError) -> TemplateDefinition.Action? {
        var reload = try action(&object, ["command", "reload"])
        if reload == nil {
            reload = try action(&object, ["reload_cmd"])?
                .expanding("src", to: destination).expanding("dest", to: destination)
        }
        var timeout = try object.duration("command_timeout")
        if let node = object.take("exec") {
            var exec = try FileObject(node, "exec")
            reload = try action(&exec, ["command"]) ?? reload
            timeout = try exec.duration("timeout") ?? timeout
            if let node = exec.take("env") {
                let environment = try CommandEnvironment(node)
                reload?.environment = environment
            }
            // These control a supervised process, which a reload command is not.
            _ = exec.discard(["enabled", "splay", "reload_signal", "kill_signal", "kill_timeout"])
            try exec.finish()
        }
        if let timeout { reload?.timeout = timeout == .zero ? nil : timeout }
        return reload
    }

    // MARK: - Ownership and mode

    private func access(
        _ object: inout FileObject
    ) throws(DefinitionError) -> TemplateDefinition.Access {
        var access = TemplateDefinition.Access()
        for name in ["perms", "mode"] {
            guard let text = try object.nonEmptyString(name) else { continue }
            guard let mode = UInt32(text.trimmingPrefix("0o"), radix: 8), mode <= 0o7777 else {
                throw DefinitionError(
                    line: object.line, cause: "\(name) has the invalid mode \"\(text)\"",
                    remedy: "write it in octal, as in chmod: 0644")
            }
            // consul-template reads 0 as unset.
            access.mode = name == "perms" && mode == 0 ? nil : mode
        }
        access.user = try owner(&object, ["user", "owner", "uid"])
        access.group = try owner(&object, ["group", "gid"])
        return access
    }

    /// A name takes precedence over a number. As in `chown`, -1 means unchanged.
    private func owner(_ object: inout FileObject, _ names: [String]) throws(DefinitionError)
        -> String?
    {
        try names.map { name throws(DefinitionError) in try object.nonEmptyString(name) }
            .compactMap { $0 }.first { $0 != "-1" }
    }
}

extension TemplateDefinition.Action {
    fileprivate func expanding(_ field: String, to path: String) -> Self {
        normalizing(field).inserting(path: path, for: "{{.\(field)}}")
    }

    /// Removes the spacing from one of confd's placeholders. Other actions stay, because
    /// commands such as `docker inspect --format` have their own.
    fileprivate func normalizing(_ field: String) -> Self {
        var action = self
        action.words = words.map { word in
            word.replacing(/(?:\s*\{\{-\s|\{\{)\s*\.(\w+)\s*(?:\s-\}\}\s*|\}\})/) { match in
                match.1 == field ? "{{.\(field)}}" : String(match.0)
            }
        }
        return action
    }
}
