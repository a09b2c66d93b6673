/// Files of one directory that override each other: a base file and its profile files.
struct FileFamily {
    struct File {
        let name: String
        /// The profiles that must all be active. Empty for a base file.
        let profiles: [String]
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
        /// The files that the user has listed, in that order.
        case listed
    }

    /// Outside of the named conventions, `db-pool.yaml` is not a profile of `db.yaml`, but a file
    /// with one of these names is.
    private static let environments: Set<String> = [
        "dev", "development", "local", "test", "testing", "qa", "uat", "stage", "staging", "prod",
        "production", "example", "sample",
    ]

    let convention: Convention
    private(set) var files: [File]

    /// Groups the files of a directory. With listed files among them, all others are omitted.
    static func families(of names: [String], _ selection: LayerSelection) -> [FileFamily] {
        let listed: [String] = selection.files.filter(Set(names).contains)
        guard listed.isEmpty else {
            return [
                FileFamily(convention: .listed, files: listed.map { File(name: $0, profiles: []) })
            ]
        }
        var families: [FileFamily] = []
        var positions: [String: Int] = [:]
        for name in names {
            let (convention, base, profiles) = classify(name, selected: selection.profiles)
            if positions[base] == nil {
                positions[base] = families.count
                families.append(FileFamily(convention: convention, files: []))
            }
            families[positions[base, default: 0]].files.append(File(name: name, profiles: profiles))
        }
        return families.map { family in
            // A lone `load-test.yaml` is an ordinary file.
            guard family.convention == .other, family.files.count == 1,
                !family.files[0].profiles.allSatisfy(selection.profiles.contains)
            else { return family }
            return FileFamily(
                convention: .other, files: [File(name: family.files[0].name, profiles: [])])
        }
    }

    static func convention(of name: String) -> Convention { classify(name, selected: []).0 }

    /// The files whose profiles are active, from the lowest precedence to the highest.
    func files(for active: [String]) -> [File] {
        guard convention != .listed else { return files }
        let ranks = Dictionary(zip(active, active.indices)) { first, _ in first }
        func precedence(_ file: File) -> [Int] {
            [
                file.name.hasPrefix("bootstrap") ? 0 : 1,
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
        case .dotnet: return { $0.lowercased() }
        case .dotenv, .other, .listed: return { $0 }
        }
    }

    /// A file's convention, the name that its family shares, and its profiles.
    private static func classify(_ name: String, selected: [String])
        -> (Convention, base: String, profiles: [String])
    {
        if DocumentFormat(fileName: name.utf8) == .env, name == ".env" || name.hasPrefix(".env.") {
            return (.dotenv, ".env", name.split(separator: ".").dropFirst().map(String.init))
        }
        let dot: String.Index = name.lastIndex(of: ".") ?? name.endIndex
        let (stem, suffix) = (name[..<dot], name[dot...])
        func profiles(after base: String, _ separator: String) -> [String]? {
            if stem == base { return [] }
            guard stem.hasPrefix(base + separator) else { return nil }
            return [String(stem.trimmingPrefix(base + separator))]
        }
        if let found = profiles(after: "application", "-") ?? profiles(after: "bootstrap", "-") {
            return (.spring, "application", found)
        }
        if let found = profiles(after: "appsettings", ".") {
            return (.dotnet, "appsettings" + suffix, found)
        }
        let separator: String.Index? = stem.lastIndex(where: ".-_".contains)
        let last = String(separator.map { stem[$0...].dropFirst() } ?? stem)
        guard environments.contains(last.lowercased()) || selected.contains(last) else {
            return (.other, name, [])
        }
        return (.other, String(separator.map { stem[..<$0] } ?? "default") + suffix, [last])
    }
}
