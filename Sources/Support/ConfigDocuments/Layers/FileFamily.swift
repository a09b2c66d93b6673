/// Files of one directory that override each other: a base file and its profile files.
struct FileFamily {
    struct File {
        let name: String
        /// The profiles that must all be active. Empty for a base file.
        let profiles: [String]
        /// The position in the user's list of the file or of its base file.
        var layer: Int = 0
    }

    /// The parts of a file's name. For the convention `other`, they apply only if the file turns out
    /// to belong to a profile.
    private struct Name {
        let convention: Convention
        /// What the names of a family have in common.
        let base: String
        let profiles: [String]
        var separator: Character?
        var isLocale: Bool = false

        var pattern: String { "\(base)/\(separator ?? "/")" }
    }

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

    /// Outside of the named conventions, `db-pool.yaml` alone is not a profile of `db.yaml`, but a
    /// file with one of these names is.
    private static let environments: Set<String> = [
        "dev", "development", "local", "test", "testing", "qa", "uat", "stage", "staging", "prod",
        "production", "example", "sample",
    ]

    let convention: Convention
    private(set) var files: [File]

    /// Groups the files of a directory. With listed files among them, those and their profile files
    /// form the only family.
    static func families(of names: [String], _ selection: LayerSelection) -> [FileFamily] {
        let families: [FileFamily] = families(of: names, selected: selection.profiles)
        let listed: [String] = selection.files.filter(Set(names).contains)
        var files: [File] = []
        var convention: Convention?
        for (layer, name) in listed.enumerated() {
            guard let family = families.first(where: { $0.files.contains { $0.name == name } })
            else { continue }
            convention = convention ?? family.convention
            files.append(File(name: name, profiles: [], layer: layer))
            guard family.files.contains(where: { $0.name == name && $0.profiles.isEmpty }) else {
                continue
            }
            for file in family.files where !file.profiles.isEmpty && !listed.contains(file.name) {
                files.append(File(name: file.name, profiles: file.profiles, layer: layer))
            }
        }
        return convention.map { [FileFamily(convention: $0, files: files)] } ?? families
    }

    private static func families(of names: [String], selected: [String]) -> [FileFamily] {
        let parsed: [(name: String, parts: Name)] = names.map { ($0, parse($0)) }
        let counts = Dictionary(parsed.map { ($0.parts.base, 1) }, uniquingKeysWith: +)
        let present = Set(names)
        // One file that is named after an environment shows that a naming pattern means profiles.
        // A lone `load-test.yaml` does not.
        var patterns: Set<String> = []
        for (_, parts) in parsed where parts.convention == .other {
            let isEnvironment: Bool =
                environments.contains(parts.profiles[0].lowercased())
                && (counts[parts.base, default: 0] > 1 || present.contains(parts.base))
            let isTranslation: Bool = parts.isLocale && present.contains(parts.base)
            if isEnvironment || isTranslation || selected.contains(parts.profiles[0]) {
                patterns.insert(parts.pattern)
            }
        }
        let bases = Set(parsed.filter { patterns.contains($0.parts.pattern) }.map(\.parts.base))
        var families: [FileFamily] = []
        var positions: [String: Int] = [:]
        for (name, parts) in parsed {
            let isOrdinary: Bool =
                parts.convention == .other
                && (!patterns.contains(parts.pattern) || bases.contains(name)
                    // Without a default file, only known names are profiles.
                    || parts.separator == nil && !present.contains(parts.base)
                        && !environments.contains(parts.profiles[0].lowercased())
                        && !selected.contains(parts.profiles[0]))
            let base: String = isOrdinary ? name : parts.base
            if positions[base] == nil {
                positions[base] = families.count
                families.append(FileFamily(convention: parts.convention, files: []))
            }
            families[positions[base, default: 0]].files.append(
                File(name: name, profiles: isOrdinary ? [] : parts.profiles))
        }
        return families
    }

    static func convention(of name: String) -> Convention { parse(name).convention }

    /// The files whose profiles are active, from the lowest precedence to the highest.
    func files(for active: [String]) -> [File] {
        let ranks = Dictionary(zip(active, active.indices)) { first, _ in first }
        func precedence(_ file: File) -> [Int] {
            [
                file.layer, file.name.hasPrefix("bootstrap") ? 0 : 1,
                file.profiles.compactMap { ranks[$0] }.max() ?? -1, file.profiles.count,
                file.name.hasSuffix(".properties") ? 2 : file.name.hasSuffix(".yml") ? 1 : 0,
            ]
        }
        return files.filter { $0.profiles.allSatisfy { ranks[$0] != nil } }
            .sorted { precedence($0).lexicographicallyPrecedes(precedence($1)) }
    }

    /// The form in which names of settings are compared across the family's files.
    var identity: (String) -> String {
        let dotenvFiles: Int = files.count { DocumentFormat(fileName: $0.name.utf8) == .env }
        if dotenvFiles > 0, dotenvFiles < files.count { return SettingName.variable }
        switch convention {
        case .spring: return SettingName.relaxed
        case .dotnet: return { $0.lowercased().replacing(":", with: ".") }
        case .dotenv, .other: return { $0 }
        }
    }

    private static func parse(_ name: String) -> Name {
        if DocumentFormat(fileName: name.utf8) == .env, name == ".env" || name.hasPrefix(".env.") {
            let profiles: [String] = name.split(separator: ".").dropFirst().map(String.init)
            return Name(convention: .dotenv, base: ".env", profiles: profiles)
        }
        let dot: String.Index = name.lastIndex(of: ".") ?? name.endIndex
        let (stem, suffix) = (name[..<dot], name[dot...])
        func profiles(after base: String, _ separator: String) -> [String]? {
            if stem == base { return [] }
            guard stem.hasPrefix(base + separator) else { return nil }
            return [String(stem.trimmingPrefix(base + separator))]
        }
        if let found = profiles(after: "application", "-") ?? profiles(after: "bootstrap", "-") {
            return Name(convention: .spring, base: "application", profiles: found)
        }
        if let found = profiles(after: "appsettings", ".") {
            return Name(convention: .dotnet, base: "appsettings" + suffix, profiles: found)
        }
        // Java's resource bundles: `messages_de.properties`, `messages_pt_BR.properties`.
        let words: [Substring] = stem.split(separator: "_", maxSplits: 1)
        let isLocale: Bool =
            suffix == ".properties" && words.count == 2 && words[1].prefix { $0 != "_" }.count == 2
        let separator: String.Index? =
            isLocale ? words[0].endIndex : stem.lastIndex(where: ".-_".contains)
        return Name(
            convention: .other, base: String(separator.map { stem[..<$0] } ?? "default") + suffix,
            profiles: [String(separator.map { stem[$0...].dropFirst() } ?? stem)],
            separator: separator.map { stem[$0] }, isLocale: isLocale)
    }
}
