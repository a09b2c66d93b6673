import MartletClientCommand
import MartletConfigDocuments
import MartletSettings
import MartletTextDecoding

/// Turns the keys of ordered prefixes into settings.
struct SettingsReader {
    /// The options of `--expand`.
    struct Expansion: Sendable {
        /// The format of keys without a known file extension.
        var defaultFormat: DocumentFormat?
        var encoding: TextEncoding?
        var selection = LayerSelection()
    }

    /// Configuration formats that users may expect `--expand` to read.
    private static let otherFormats: Set<String> = [
        "cfg", "conf", "config", "hcl", "hocon", "ini", "json5", "jsonc", "tfvars", "xml",
    ]

    /// What Spring can restore of a name from its variable.
    private static let springVariableBytes = Set("abcdefghijklmnopqrstuvwxyz0123456789.[]".utf8)

    private let format: SettingList.Format
    private let expansion: Expansion?
    private(set) var activeProfiles: [String] = []
    /// The profiles that a Spring program must be told to activate.
    private var springProfiles: [String] = []
    private(set) var files: [(key: String, isApplied: Bool, reason: String)] = []
    private(set) var list = SettingList()
    /// The keys that the format cannot represent.
    private(set) var omissions: [Omission] = []
    /// Warnings that do not depend on the format.
    private(set) var warnings: [String] = []
    private var hasWarnedOfLostNames: Bool = false

    /// Reads the prefixes, of which a later one overrides an earlier one. This fails only with
    /// `--expand`: for an invalid document, colliding names, or an unknown profile or layer.
    init(_ prefixes: [PrefixValues], as format: SettingList.Format, expansion: Expansion?)
        throws(CommandFailure)
    {
        self.format = format
        self.expansion = expansion
        if let expansion {
            try expand(prefixes, expansion)
        } else {
            for prefix in prefixes {
                list.override(with: plain(representableKeys(of: prefix), prefix))
            }
        }
    }

    /// The list as a program's environment, which also tells Spring the profiles.
    var environment: SettingList {
        var list: SettingList = self.list
        list.settings.removeAll(where: Self.yieldsToEnvironment)
        let name: [UInt8] = Array("SPRING_PROFILES_ACTIVE".utf8)
        guard !springProfiles.isEmpty,
            !list.settings.contains(where: { $0.name.starts(with: name) })
        else { return list }
        let value: [UInt8] = springProfiles.joined(separator: ",").rawBytes
        return SettingList(
            settings: list.settings + [
                .init(name: name, value: value, identity: name, origin: "the active profiles")
            ])
    }

    private static func yieldsToEnvironment(_ setting: SettingList.Setting) -> Bool {
        (setting.fallback?.variables ?? []).contains { EnvironmentDefaults.environment($0) != nil }
    }

    private mutating func representableKeys(of prefix: PrefixValues) -> [[UInt8]] {
        var neighbors = NeighborKeys(of: prefix.prefix)
        let keys: [[UInt8]] = prefix.sortedKeys.filter { key in
            neighbors.consider(key)
            guard documentFormat(of: key) == nil, let reason = obstacle(for: key, prefix) else {
                return true
            }
            omissions.append(Omission(key: key, reason: reason))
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
                guard prefix.values[other] != prefix.values[key] else { continue }
                let reason: String =
                    "\(String(rawBytes: other).shellQuoted) sets \(String(rawBytes: name)) too"
                omissions.append(Omission(key: key, reason: reason, remedy: "rename one of them"))
                continue
            }
            owners[name] = key
            list.settings.append(
                .init(
                    name: name, value: prefix.values[key] ?? [], identity: name, key: key,
                    origin: String(rawBytes: key)))
        }
        return list
    }

    // MARK: - Documents

    private func documentFormat(of key: [UInt8]) -> DocumentFormat? {
        expansion.flatMap { DocumentFormat(fileName: key) ?? $0.defaultFormat }
    }

    private typealias Layers = DocumentLayers<CommandFailure>
    private typealias PlainKey = (key: [UInt8], plain: Layers.PlainKey)

    private mutating func expand(_ prefixes: [PrefixValues], _ expansion: Expansion)
        throws(CommandFailure)
    {
        var documents: [DocumentFile: [UInt8]] = [:]
        var plainKeys: [PlainKey] = []
        for (index, prefix) in prefixes.enumerated() {
            for key in representableKeys(of: prefix) {
                let name = String(rawBytes: prefix.name(of: key))
                guard documentFormat(of: key) != nil else {
                    warnOfOtherFormat(key)
                    plainKeys.append((key, (index, name, prefix.values[key] ?? [])))
                    continue
                }
                // A file that the user has named applies, whatever its profile.
                let path: String =
                    if key == prefix.watchedKey {
                        ""
                    } else if DocumentFormat(fileName: key) == nil {
                        name + "/"
                    } else {
                        name
                    }
                documents[DocumentFile(prefix: index, path: path)] = key
            }
        }
        let resolved: Layers = try resolve(documents, &plainKeys, in: prefixes, expansion.selection)
        var layers: [(directory: [UInt8], layer: DocumentLayer)] = []
        for (directory, result) in resolved.directories.sorted(by: { $0.key < $1.key }) {
            layers += try result.get().map { (directory.rawBytes, $0) }
        }
        let hasSpringFiles: Bool = layers.contains(where: \.layer.isSpring)
        var dotNetNames = DotNetNames()
        for index in prefixes.indices {
            var settings = ExpandedSettings(
                format, hasSpringFiles: hasSpringFiles)
            for (directory, layer) in layers where layer.file.prefix == index {
                guard let key = documents[layer.file], let format = documentFormat(of: key) else {
                    continue
                }
                try settings.add(layer, format, key: key, directory: directory)
                guard self.format == .variables else { continue }
                warnOfLostNames(in: layer, key: key)
                if layer.isDotNet { dotNetNames.add(layer.settings, directory: directory) }
            }
            for (key, plain) in plainKeys where plain.prefix == index {
                try settings.add(key: key, name: plain.name.rawBytes, value: plain.value)
            }
            list.override(with: settings.list)
        }
        dotNetNames.rename(in: &list)
        omitUnsetFallbacks()
        for verdict in resolved.verdicts {
            let key = String(rawBytes: documents[verdict.file] ?? [])
            files.append((key, verdict.isApplied, verdict.reason))
            guard verdict.isAmbiguous else { continue }
            warnings.append(
                "warning: \(key) applies to every profile; if it is a profile, name it like the "
                    + "others, or else list the base files with --layer")
        }
        activeProfiles = resolved.profiles.active
        if hasSpringFiles, !resolved.profiles.chosen.contains(where: SpringPlaceholders.occur) {
            springProfiles = resolved.profiles.chosen
        }
        if !resolved.knownProfiles.isEmpty { try completeProfileSettings(resolved.profiles) }
        try check(
            expansion.selection, resolved.knownProfiles, fileNames: documents.keys.map(\.name))
    }

    /// Chooses the profiles and layers. If a placeholder names a profile, a first pass finds the
    /// values that it can refer to.
    private func resolve(
        _ documents: [DocumentFile: [UInt8]], _ keys: inout [PlainKey], in prefixes: [PrefixValues],
        _ selection: LayerSelection
    ) throws(CommandFailure) -> Layers {
        func pass(_ keys: [PlainKey], profiles: (String) -> String) -> Layers {
            Layers(files: Array(documents.keys), keys: keys.map(\.plain), selection: selection) {
                (file) throws(CommandFailure) in
                try sections(
                    of: documents[file] ?? [], in: prefixes[file.prefix], profiles: profiles)
            } invalid: { file, error in
                CommandFailure("\(String(rawBytes: documents[file] ?? [])), \(error)")
            }
        }
        let first: Layers = pass(keys) { $0 }
        guard first.profiles.active.contains(where: SpringPlaceholders.occur) else { return first }
        var placeholders: SpringPlaceholders = .init()
        for index in prefixes.indices {
            for (directory, result) in first.directories.sorted(by: { $0.key < $1.key }) {
                for layer in try result.get() where layer.file.prefix == index {
                    for setting in layer.settings.settings() {
                        placeholders.define(
                            directory + setting.name, setting.value.rawBytes,
                            isSpring: layer.isSpring)
                    }
                }
            }
            for (_, key) in keys where key.prefix == index {
                placeholders.define(key.name, EnvironmentFile.value(key.value), isSpring: false)
            }
        }
        for index in keys.indices where ProfileChoice.list(named: keys[index].plain.name) != nil {
            keys[index].plain.value = placeholders.resolve(keys[index].plain.value)
        }
        let second: Layers = pass(keys) { String(rawBytes: placeholders.resolve($0.rawBytes)) }
        if !second.knownProfiles.isEmpty,
            let profile = second.profiles.active.first(where: SpringPlaceholders.occur)
        {
            throw CommandFailure(
                "cannot resolve the profile \(profile); set the variable, or give it a default, "
                    + "as in ${NAME:prod}")
        }
        return second
    }

    private mutating func omitUnsetFallbacks() {
        for setting in list.settings
        where setting.fallback?.hasDefault == false && !Self.yieldsToEnvironment(setting) {
            warnings.append(
                "\(setting.origin) is omitted, because nothing sets \(String(rawBytes: setting.name))"
            )
        }
        list.settings.removeAll { $0.fallback?.hasDefault == false }
    }

    private func sections(of key: [UInt8], in prefix: PrefixValues, profiles: (String) -> String)
        throws(CommandFailure) -> [DocumentSection]
    {
        guard let format = documentFormat(of: key) else { return [] }
        do throws(DocumentError) {
            return try DocumentReader.read(
                prefix.values[key] ?? [], as: format,
                named: String(rawBytes: key.split(separator: KeyPathMapping.slash).last ?? []),
                encoding: expansion?.encoding, isPartial: true
            ).map { (section) throws(DocumentError) in try section.mappingProfileLists(profiles) }
        } catch {
            throw CommandFailure(
                "\(String(rawBytes: key)), \(error)"
                    + (error.isAboutEncoding ? ", or name its encoding with --encoding" : ""))
        }
    }

    /// A key or a `.env` file must not tell the program other profiles than those of its values.
    private mutating func completeProfileSettings(_ profiles: ProfileChoice) throws(CommandFailure)
    {
        let final: [String?: [String]] = ["active": profiles.chosen, "include": profiles.included]
        for (index, setting) in list.settings.enumerated() {
            guard
                let names = final[
                    ProfileChoice.list(named: String(untrusted: setting.identity))]
            else { continue }
            let declared: [String] = ProfileChoice.names(in: String(rawBytes: setting.value))
            guard declared.allSatisfy(activeProfiles.contains) else {
                throw CommandFailure(
                    "\(setting.origin) activates \(declared.joined(separator: ",")), which contradicts "
                        + "the active profiles (\(activeProfiles.joined(separator: ","))); remove "
                        + "it, or change --config-profile")
            }
            if declared != names {
                list.settings[index].value = names.joined(separator: ",").rawBytes
            }
        }
    }

    /// Only the program knows which settings are maps, so any name that could lose counts.
    private mutating func warnOfLostNames(in layer: DocumentLayer, key: [UInt8]) {
        guard layer.isSpring, !hasWarnedOfLostNames else { return }
        let names: String.UTF8View = layer.settings.settings().map(\.name).joined().utf8
        guard !names.allSatisfy(Self.springVariableBytes.contains) else { return }
        hasWarnedOfLostNames = true
        warnings.append(
            "warning: Spring reads the keys of a map from variables without their case, - and _; "
                + "deliver \(String(rawBytes: key)) with --dir instead of --expand")
    }

    private mutating func warnOfOtherFormat(_ key: [UInt8]) {
        guard let dot = key.lastIndex(of: UInt8(ascii: ".")) else { return }
        let suffix: String = String(untrusted: key[(dot + 1)...]).lowercased()
        guard Self.otherFormats.contains(suffix) else { return }
        warnings.append(
            "\(String(rawBytes: key)) stays one value, because --expand does not read .\(suffix) "
                + "files; --dir delivers it as a file")
    }

    /// A mistyped profile must not start production with the base file's settings.
    private mutating func check(
        _ selection: LayerSelection, _ knownProfiles: Set<String>, fileNames: [String]
    ) throws(CommandFailure) {
        let known: String = knownProfiles.sorted().joined(separator: ", ")
        if let file = selection.files.first(where: { !fileNames.contains($0) }) {
            throw CommandFailure("--layer \(file): no key holds a document of that name")
        }
        if !selection.isInherited,
            let profile = selection.profiles.first(where: { !knownProfiles.contains($0) })
        {
            throw CommandFailure(
                "--config-profile \(profile): no file or section belongs to it; "
                    + (known.isEmpty ? "there are no profiles" : "the profiles are \(known)"))
        }
        guard !known.isEmpty, selection.profiles.isEmpty || selection.isInherited else {
            return
        }
        let active: String = knownProfiles.intersection(activeProfiles).sorted().joined(
            separator: ", ")
        warnings.append(
            "of the profiles \(known), \(active.isEmpty ? "none is active" : "active: \(active)"); "
                + "choose with --config-profile")
    }
}
