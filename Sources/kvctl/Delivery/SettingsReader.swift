import ClientCommand
import ConfigDocuments
import Settings

/// Turns the keys of ordered prefixes into settings.
struct SettingsReader {
    /// The options of `--expand`.
    struct Expansion: Sendable {
        /// The format of keys without a known file extension.
        var defaultFormat: DocumentFormat?
        var encoding: TextEncoding?
        var selection: LayerSelection = LayerSelection()
        /// Whether a selected profile that nothing mentions is an error.
        var requiresKnownProfiles: Bool = true
        /// Whether the profiles come from the output of a first reading.
        fileprivate(set) var followsOutput: Bool = false
    }

    /// Configuration formats that users may expect `--expand` to read.
    private static let otherFormats: Set<String> = [
        "cfg", "conf", "config", "hcl", "hocon", "ini", "json5", "jsonc", "tfvars", "xml",
    ]

    private var format: SettingList.Format
    private var expansion: Expansion?
    private var knownProfiles: Set<String> = []
    private var activeProfiles: Set<String> = []
    private var fileNames: Set<String> = []
    private(set) var list: SettingList = SettingList()
    /// The keys that the format cannot represent, with the reason.
    private(set) var omissions: [String] = []
    /// Warnings that do not depend on the format.
    private(set) var warnings: [String] = []

    /// Reads the prefixes, of which a later one overrides an earlier one. This fails only with
    /// `--expand`: for an invalid document, colliding names, or an unknown profile or layer.
    init(_ prefixes: [PrefixValues], as format: SettingList.Format, expansion: Expansion?)
        throws(CommandFailure)
    {
        self.format = format
        self.expansion = expansion
        for prefix in prefixes {
            let keys: [[UInt8]] = representableKeys(of: prefix)
            if let expansion {
                list.override(with: try expanded(keys, prefix, expansion))
            } else {
                list.override(with: plain(keys, prefix))
            }
        }
        guard var expansion else { return }
        // A key or a later prefix may have overridden the base file's choice. The program must not
        // be told one profile and get the values of another.
        if let told = profilesInOutput, !knownProfiles.isEmpty,
            !activeProfiles.isSuperset(of: told),
            expansion.selection.profiles != told
        {
            guard expansion.selection.profiles.isEmpty || !expansion.requiresKnownProfiles else {
                throw CommandFailure(
                    "spring.profiles.active is \(told.joined(separator: ",")), which contradicts "
                        + "--config-profile; remove one of them")
            }
            if !expansion.followsOutput {
                (expansion.selection.profiles, expansion.requiresKnownProfiles) = (told, false)
                expansion.followsOutput = true
                self = try SettingsReader(prefixes, as: format, expansion: expansion)
                return
            }
        }
        try checkSelection(expansion)
    }

    /// The profiles that a Spring application would activate, given this output.
    private var profilesInOutput: [String]? {
        let names: [[UInt8]] = ["SPRING_PROFILES_ACTIVE", "spring.profiles.active"].map {
            Array($0.utf8)
        }
        return list.settings.last { names.contains($0.identity) }.map {
            String(decoding: $0.value, as: UTF8.self).split { $0 == "," || $0.isWhitespace }
                .map(String.init)
        }
    }

    private mutating func representableKeys(of prefix: PrefixValues) -> [[UInt8]] {
        var neighbors = NeighborKeys(of: prefix.prefix)
        let keys: [[UInt8]] = prefix.sortedKeys.filter { key in
            neighbors.consider(key)
            guard documentFormat(of: key) == nil, let reason = obstacle(for: key, prefix) else {
                return true
            }
            omissions.append("\(String(rawBytes: key)) is omitted, because \(reason)")
            return false
        }
        if let warning = neighbors.warning {
            warnings.append("warning: \(warning); end it with a slash to watch one directory")
        }
        return keys
    }

    /// Why the format cannot represent a key; nil if it can.
    private func obstacle(for key: [UInt8], _ prefix: PrefixValues) -> String? {
        let value: [UInt8] = prefix.values[key] ?? []
        switch format {
        case .variables: return value.contains(0) ? "a variable cannot hold a zero byte" : nil
        case .json:
            let isText: Bool = [prefix.name(of: key), value].allSatisfy {
                String(validating: $0, as: UTF8.self) != nil
            }
            return isText ? nil : "it is not UTF-8"
        }
    }

    private mutating func plain(_ keys: [[UInt8]], _ prefix: PrefixValues) -> SettingList {
        var owners: [[UInt8]: [UInt8]] = [:]
        var list = SettingList()
        for key in keys {
            var name: [UInt8] = prefix.name(of: key)
            if format == .variables { name = EnvironmentFile.variable(name) }
            if let other = owners[name] {
                omissions.append(
                    "\(String(rawBytes: key)) is omitted, because \(String(rawBytes: other)) "
                        + "already maps to \(String(rawBytes: name))")
                continue
            }
            owners[name] = key
            list.settings.append(.init(name: name, value: prefix.values[key] ?? [], identity: name))
        }
        return list
    }

    // MARK: - Documents

    private func documentFormat(of key: [UInt8]) -> DocumentFormat? {
        expansion.flatMap { DocumentFormat(fileName: key) ?? $0.defaultFormat }
    }

    private mutating func expanded(
        _ keys: [[UInt8]], _ prefix: PrefixValues, _ expansion: Expansion
    ) throws(CommandFailure) -> SettingList {
        // Keys by the directory that their settings belong to, and then by file name.
        var directories: [[UInt8]: [String: [UInt8]]] = [:]
        var plainKeys: [[UInt8]] = []
        for key in keys {
            guard documentFormat(of: key) != nil else {
                plainKeys.append(key)
                continue
            }
            let name: [UInt8] = prefix.name(of: key)
            if key == prefix.watchedKey {
                // A file that the user has named applies, whatever its profile.
                directories[[], default: [:]][""] = key
            } else if DocumentFormat(fileName: key) == nil {
                directories[name + [KeyPathMapping.slash], default: [:]][""] = key
            } else {
                let start: Int = name.lastIndex(of: KeyPathMapping.slash).map { $0 + 1 } ?? 0
                directories[Array(name[..<start]), default: [:]][String(rawBytes: name[start...])] =
                    key
            }
        }
        var settings = ExpandedSettings(format)
        for (directory, files) in directories.sorted(by: {
            $0.key.lexicographicallyPrecedes($1.key)
        }) {
            for layer in try layers(of: files, prefix, expansion) {
                guard let key = files[layer.file], let format = documentFormat(of: key) else {
                    continue
                }
                try settings.add(layer.settings, format, key: key, directory: directory)
            }
        }
        for key in plainKeys {
            warnOfOtherFormat(key)
            try settings.add(key: key, name: prefix.name(of: key), value: prefix.values[key] ?? [])
        }
        return settings.list
    }

    private mutating func layers(
        of files: [String: [UInt8]], _ prefix: PrefixValues, _ expansion: Expansion
    ) throws(CommandFailure) -> [DocumentLayers.Layer] {
        let resolved = try DocumentLayers(
            files: files.keys.sorted(), selection: expansion.selection
        ) { (file) throws(CommandFailure) in
            guard let key = files[file], let format = documentFormat(of: key) else { return [] }
            do throws(DocumentError) {
                return try DocumentReader.read(
                    prefix.values[key] ?? [], as: format,
                    named: String(rawBytes: key.split(separator: KeyPathMapping.slash).last ?? []),
                    encoding: expansion.encoding)
            } catch {
                throw CommandFailure(
                    "\(String(rawBytes: key)), \(error)"
                        + (error.isAboutEncoding ? ", or name its encoding with --encoding" : ""))
            }
        } invalid: { file, error in
            CommandFailure("\(String(rawBytes: files[file] ?? [])), \(error)")
        }
        fileNames.formUnion(files.keys)
        knownProfiles.formUnion(resolved.knownProfiles)
        activeProfiles.formUnion(resolved.activeProfiles)
        return resolved.layers
    }

    private mutating func warnOfOtherFormat(_ key: [UInt8]) {
        guard let dot = key.lastIndex(of: UInt8(ascii: ".")) else { return }
        let suffix: String = String(decoding: key[(dot + 1)...], as: UTF8.self).lowercased()
        guard Self.otherFormats.contains(suffix) else { return }
        warnings.append(
            "\(String(rawBytes: key)) stays one value, because --expand does not read .\(suffix) "
                + "files; --dir delivers it as a file")
    }

    /// A mistyped profile must not start production with the base file's settings.
    private mutating func checkSelection(_ expansion: Expansion) throws(CommandFailure) {
        let selection: LayerSelection = expansion.selection
        let known: String = knownProfiles.sorted().joined(separator: ", ")
        if let file = selection.files.first(where: { !fileNames.contains($0) }) {
            throw CommandFailure("--layer \(file): no key holds a document of that name")
        }
        if expansion.requiresKnownProfiles,
            let profile = selection.profiles.first(where: { !knownProfiles.contains($0) })
        {
            throw CommandFailure(
                "--config-profile \(profile): no file or section belongs to it; "
                    + (known.isEmpty ? "there are no profiles" : "the profiles are \(known)"))
        }
        guard !known.isEmpty, selection.profiles.isEmpty || !expansion.requiresKnownProfiles else {
            return
        }
        let active: String = activeProfiles.intersection(knownProfiles).sorted().joined(
            separator: ", ")
        warnings.append(
            "of the profiles \(known), \(active.isEmpty ? "none is active" : "active: \(active)"); "
                + "choose with --config-profile")
    }
}
