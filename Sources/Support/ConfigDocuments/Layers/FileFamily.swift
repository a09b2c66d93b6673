/// A configuration file under one of several ordered prefixes.
package struct DocumentFile: Hashable, Sendable {
    package let prefix: Int
    /// The key without its prefix. A document without a file name has the path of its directory.
    package let path: String

    package init(prefix: Int = 0, path: String) {
        self.prefix = prefix
        self.path = path
    }

    package var name: String { String(path.unicodeScalars[nameStart...]) }
    /// Empty, or with a trailing slash.
    var directory: String { String(path.unicodeScalars[..<nameStart]) }

    private var nameStart: String.Index {
        path.utf8.lastIndex(of: UInt8(ascii: "/")).map(path.utf8.index(after:)) ?? path.startIndex
    }
}

/// Files that override each other: a base file and its profile files, under any prefix.
struct FileFamily: Hashable {
    enum Convention {
        /// `application.yml`, `application-prod.properties`, `bootstrap.yml`.
        case spring
        /// `appsettings.json`, `appsettings.Production.json`.
        case dotnet
        /// `.env`, `.env.production`, `.env.production.local`.
        case dotenv
        /// Any other base file, with files that are named after an environment.
        case other
    }

    /// A file's place in its family.
    struct Member {
        let file: DocumentFile
        var family: FileFamily
        /// The profiles that must all be active. Empty for a base file.
        var profiles: [String] = []
        /// The position in the user's list of the file or of its base file; nil if that omits it.
        var layer: Int? = 0
    }

    /// A way to name profile files. An empty separator means `NAME.json` beside `default.json`.
    private struct Pattern: Hashable {
        let family: FileFamily
        let separator: String
    }

    /// Outside of the named conventions, `db-pool.yaml` alone is not a profile of `db.yaml`, but a
    /// file with one of these names is, and then `db-pool.yaml` is one too.
    private static let environments: Set<String> = [
        "dev", "development", "local", "test", "testing", "qa", "uat", "stage", "staging", "prod",
        "production", "example", "sample",
    ]
    private static let separators: String = ".-_"

    /// The directory that the settings belong to.
    let directory: String
    /// What the files' names have in common. Empty for the files that the user has named.
    let base: String
    var convention: Convention = .other

    static func convention(of name: String) -> Convention {
        conventional(DocumentFile(path: name))?.family.convention ?? .other
    }

    /// Classifies files by their names alone.
    static func classify(_ files: [DocumentFile], _ selection: LayerSelection) -> [Member] {
        let present: Set<DocumentFile> = Set(files)
        let bases: Set<FileFamily> = Set(files.map(family(basedOn:)))
        let patterns: Set<Pattern> = patterns(of: files, bases, selected: selection.profiles)
        let families: Set<FileFamily> = Set(patterns.map(\.family))
        let members: [Member] = files.map { file in
            if let member = conventional(file) { return member }
            let own: FileFamily = family(basedOn: file)
            // The shortest base comes first, so a profile file is never the base of another family.
            for (pattern, profile) in readings(of: file) where patterns.contains(pattern) {
                if pattern.separator.isEmpty, !selection.profiles.contains(profile) {
                    // Such a name extends no base's name, so it needs other evidence.
                    let word: String = firstWord(profile)
                    let hasDefault: Bool = present.contains(
                        DocumentFile(prefix: file.prefix, path: own.directory + pattern.family.base)
                    )
                    let isProfile: Bool =
                        environments.contains(word.lowercased())
                        ? hasDefault || bases.contains(.init(directory: own.directory, base: word))
                        : hasDefault && word == profile && !families.contains(own)
                    guard isProfile else { continue }
                }
                let profiles: [String] =
                    pattern.separator == "/"
                    ? profile.split(separator: ".").map(String.init) : [profile]
                return Member(file: file, family: pattern.family, profiles: profiles)
            }
            let alone = FileFamily(directory: own.directory, base: file.name)
            return Member(file: file, family: families.contains(own) ? own : alone)
        }
        return restrict(members, to: selection.files)
    }

    /// One file that is named after an environment shows that a pattern means profiles. A lone
    /// `load-test.yaml` does not.
    private static func patterns(
        of files: [DocumentFile], _ bases: Set<FileFamily>, selected: [String]
    )
        -> Set<Pattern>
    {
        var profiles: [FileFamily: Set<String>] = [:]
        for (pattern, profile) in files.flatMap(readings) where firstWord(profile) == profile {
            profiles[pattern.family, default: []].insert(profile)
        }
        var patterns: Set<Pattern> = []
        for file in files {
            for (pattern, profile) in readings(of: file) {
                let hasBase: Bool = bases.contains(pattern.family)
                let name: String =
                    hasBase && !pattern.separator.isEmpty ? firstWord(profile) : profile
                let isEnvironment: Bool =
                    environments.contains(name.lowercased())
                    && (hasBase || profiles[pattern.family, default: []].count > 1)
                // Java's resource bundles: `messages_de.properties`, `messages_pt_BR.properties`.
                let isTranslation: Bool =
                    hasBase && pattern.separator == "_" && name.count == 2
                    && file.path.hasSuffix(".properties")
                if isEnvironment || isTranslation || selected.contains(profile),
                    hasBase || pattern.separator != "/"
                {
                    patterns.insert(pattern)
                }
            }
        }
        return patterns
    }

    /// In a prefix's directory that has listed files, those and their profile files are one family.
    private static func restrict(_ members: [Member], to names: [String]) -> [Member] {
        let listed: [Member] = names.flatMap { name in members.filter { $0.file.name == name } }
        return members.map { member in
            let directory: String = member.family.directory
            let near: [Member] = listed.filter { $0.family.directory == directory }
            guard near.contains(where: { $0.file.prefix == member.file.prefix }) else {
                return member
            }
            let own: Int? = near.lastIndex { $0.file == member.file }
            let base: Int? = near.lastIndex { $0.family == member.family && $0.profiles.isEmpty }
            return Member(
                file: member.file,
                family: FileFamily(
                    directory: directory, base: "", convention: near[0].family.convention),
                profiles: own == nil ? member.profiles : [],
                layer: own ?? (member.profiles.isEmpty ? nil : base))
        }
    }

    private static func firstWord(_ name: String) -> String {
        String(name.prefix { !separators.contains($0) })
    }

    private static func split(_ name: String) -> (stem: String, suffix: String) {
        let dot: String.Index = name.lastIndex(of: ".") ?? name.endIndex
        return (String(name[..<dot]), String(name[dot...]))
    }

    private static func family(basedOn file: DocumentFile) -> FileFamily {
        if let member = conventional(file) { return member.family }
        let stem: String = split(file.name).stem
        return FileFamily(directory: file.directory, base: stem == "default" ? file.name : stem)
    }

    /// The ways in which a file could be a profile file, with the shortest base first.
    private static func readings(of file: DocumentFile) -> [(Pattern, profile: String)] {
        let (stem, suffix): (String, String) = split(file.name)
        guard !stem.isEmpty, stem != "default", conventional(file) == nil else { return [] }
        func pattern(_ base: String, _ separator: String) -> Pattern {
            Pattern(
                family: family(basedOn: DocumentFile(path: base + suffix)), separator: separator)
        }
        var readings: [(Pattern, profile: String)] = []
        // Rails has `settings/NAME.yml` for `settings.yml`.
        if ("/" + file.directory).hasSuffix("/settings/") {
            readings.append((pattern(String(file.directory.dropLast()), "/"), stem))
        }
        readings.append((pattern(file.directory + "default", ""), stem))
        for index in stem.indices.dropFirst() where separators.contains(stem[index]) {
            let profile = String(stem[index...].dropFirst())
            readings.append(
                (pattern(file.directory + stem[..<index], String(stem[index])), profile))
        }
        return readings
    }

    private static func conventional(_ file: DocumentFile) -> Member? {
        let name: String = file.name
        func member(_ convention: Convention, _ profiles: [Substring]) -> Member {
            let family = FileFamily(
                directory: file.directory, base: "\(convention)", convention: convention)
            return Member(file: file, family: family, profiles: profiles.map(String.init))
        }
        let isDotenvVariant: Bool =
            name.hasPrefix(".env.") && DocumentFormat(fileName: name.utf8) == .env
        if name == ".env" || isDotenvVariant {
            return member(.dotenv, Array(name.split(separator: ".").dropFirst()))
        }
        let stem: String = split(name).stem
        let starts: KeyValuePairs<String, Convention> = [
            "application-": .spring, "bootstrap-": .spring, "appsettings.": .dotnet,
        ]
        for (start, convention) in starts {
            if stem == start.dropLast() { return member(convention, []) }
            if stem.hasPrefix(start) { return member(convention, [stem.dropFirst(start.count)]) }
        }
        return nil
    }

    /// The form in which names of settings are compared across these files of the family.
    func identity(among files: [DocumentFile]) -> (String) -> String {
        let dotenvFiles: Int = files.count { DocumentFormat(fileName: $0.path.utf8) == .env }
        if dotenvFiles > 0, dotenvFiles < files.count { return SettingName.variable }
        switch convention {
        case .spring: return SettingName.relaxed
        case .dotnet: return { $0.lowercased().replacing(":", with: ".") }
        case .dotenv, .other: return { $0 }
        }
    }
}

extension [FileFamily.Member] {
    /// The files whose profiles are active, from the lowest precedence to the highest.
    func applying(_ active: [String]) -> [FileFamily.Member] {
        let ranks: [String: Int] = Dictionary(zip(active, active.indices)) { first, _ in first }
        let families: [FileFamily: Int] = Dictionary(zip(map(\.family), indices)) { first, _ in
            first
        }
        func precedence(_ member: FileFamily.Member) -> [Int] {
            let name: String = member.file.name
            let formatRank: Int =
                if name.hasSuffix(".properties") {
                    2
                } else if name.hasSuffix(".yml") {
                    1
                } else {
                    0
                }
            return [
                member.file.prefix, families[member.family] ?? 0, member.layer ?? 0,
                name.hasPrefix("bootstrap") ? 0 : 1,
                member.profiles.compactMap { ranks[$0] }.max() ?? -1, member.profiles.count,
                formatRank,
            ]
        }
        return filter { $0.layer != nil && $0.profiles.allSatisfy { ranks[$0] != nil } }
            .map { (member: $0, order: precedence($0)) }
            .sorted { $0.order.lexicographicallyPrecedes($1.order) }.map(\.member)
    }
}
