import MartletTextDecoding

/// The choice of the files and sections that apply.
package struct LayerSelection: Equatable, Sendable {
    /// The active profiles. A later one overrides an earlier one.
    package var profiles: [String]
    /// File names. In a directory that has one of them, only these and their profile files
    /// apply, and a later one overrides an earlier one.
    package var files: [String]
    /// Whether the profiles come from the environment instead of an option.
    package var isInherited: Bool = false

    package init(profiles: [String] = [], files: [String] = []) {
        self.profiles = profiles
        self.files = files
    }
}

/// The settings of one section that no other section of its family overrides.
package struct DocumentLayer: Equatable, Sendable {
    package let file: DocumentFile
    package fileprivate(set) var settings: DocumentNode
    fileprivate let family: FileFamily
    fileprivate var assignments: [DotenvAssignment]?

    package var isSpring: Bool { family.convention == .spring }
    package var isDotNet: Bool { family.convention == .dotnet }
}

/// Resolves the files of all prefixes together: classifies them, chooses the active profiles, orders
/// the layers, replaces references and merges each family.
///
/// Unrelated files of a prefix have no precedence over each other, so two layers can still have the
/// same setting. The caller decides whether they agree.
package struct DocumentLayers<Failure: Error> {
    /// A key that holds one value. It overrides the files of its prefix.
    package typealias PlainKey = (prefix: Int, name: String, value: [UInt8])

    /// Whether a file applies, and why.
    package struct Verdict {
        package let file: DocumentFile
        /// The directory that its settings belong to.
        package let directory: String
        package let isApplied: Bool
        package let reason: String
        /// Whether it belongs to no family, but could be one more profile of a family beside it.
        package let isAmbiguous: Bool
    }

    /// The layers in order, by the directory that their settings belong to.
    package private(set) var directories: [String: Result<[DocumentLayer], Failure>] = [:]
    /// The profiles that a file name, a condition or a group mentions.
    package private(set) var knownProfiles: Set<String> = []
    package private(set) var profiles: ProfileChoice
    private let members: [FileFamily.Member]

    /// - Parameters:
    ///   - files: the configuration files.
    ///   - keys: the other keys, which can choose profiles and be referred to.
    ///   - selection: the profiles or files that apply.
    ///   - read: returns a file's sections. It is not called for the files of inactive profiles.
    ///   - invalid: makes the error for a file that does not fit with the others.
    package init(
        files: [DocumentFile], keys: [PlainKey] = [], selection: LayerSelection,
        read: (DocumentFile) throws(Failure) -> [DocumentSection],
        invalid: (DocumentFile, DocumentError) -> Failure
    ) {
        members = FileFamily.classify(
            files.sorted { ($0.prefix, $0.path) < ($1.prefix, $1.path) }, selection)
        profiles = ProfileChoice(selection)
        var sections: [DocumentFile: [DocumentSection]] = [:]
        let bases: [FileFamily.Member] = members.applying([])
        // An error recurs below, where it fails only its own directory.
        for base in bases { sections[base.file] = try? read(base.file) }
        chooseProfiles(bases, sections, keys)
        knownProfiles = Set(
            members.filter { $0.layer != nil }.flatMap(\.profiles) + profiles.groups)
        // Before Spring Boot 2.4, a profile could include further ones.
        var active: [String] = []
        while active != profiles.active {
            active = profiles.active
            for file in members.applying(active).map(\.file) {
                if sections[file] == nil { sections[file] = try? read(file) }
                for section in sections[file] ?? [] where section.applies(to: active) {
                    profiles.add(section.profileLists.filter { $0.key == "include" })
                }
            }
        }
        let applied: [String: [FileFamily.Member]] = Dictionary(
            grouping: members.applying(active), by: \.family.directory)
        // Subdirectories come first, because a reference can name their settings.
        for (directory, members) in applied.sorted(by: { $0.key > $1.key }) {
            do throws(Failure) {
                var stack: [(layer: DocumentLayer, lists: [String: [String]])] = []
                for member in members {
                    if sections[member.file] == nil {
                        sections[member.file] = try read(member.file)
                    }
                    for section in sections[member.file] ?? [] {
                        knownProfiles.formUnion(section.condition?.profiles ?? [])
                        guard section.applies(to: active) else { continue }
                        let layer = DocumentLayer(
                            file: member.file, settings: section.settings, family: member.family,
                            assignments: section.assignments)
                        stack.append((layer, section.profileLists))
                    }
                }
                var layers: [DocumentLayer] = stack.map(\.layer) + stack.compactMap(correction)
                try resolveReferences(in: &layers, of: directory, keys, invalid: invalid)
                directories[directory] = .success(Self.withoutOverridden(layers))
            } catch {
                directories[directory] = .failure(error)
            }
        }
    }

    /// One for each file, by prefix and path.
    package var verdicts: [Verdict] {
        let active: Set<String> = Set(profiles.active)
        let families: Set<FileFamily> = Set(members.filter { !$0.profiles.isEmpty }.map(\.family))
        let directories: Set<String> = Set(families.map(\.directory))
        return members.map { member in
            let family: FileFamily = member.family
            let isAlone: Bool =
                family.convention == .other && !family.base.isEmpty && !families.contains(family)
            let obstacle: String? =
                member.layer == nil
                ? "not among the listed layers"
                : member.profiles.first { !active.contains($0) }.map {
                    "profile \($0) is not active"
                }
            let role: String =
                if !member.profiles.isEmpty {
                    "profile \(member.profiles.joined(separator: " and "))"
                } else if isAlone {
                    "belongs to no profile"
                } else {
                    "base file"
                }
            return Verdict(
                file: member.file, directory: family.directory, isApplied: obstacle == nil,
                reason: obstacle ?? role,
                isAmbiguous: isAlone && directories.contains(family.directory))
        }
    }

    private mutating func chooseProfiles(
        _ bases: [FileFamily.Member], _ sections: [DocumentFile: [DocumentSection]],
        _ keys: [PlainKey]
    ) {
        func unconditional(_ isIncluded: (DocumentFile) -> Bool) -> [DocumentSection] {
            bases.map(\.file).filter(isIncluded).flatMap { sections[$0] ?? [] }.filter {
                $0.condition == nil
            }
        }
        // The program reads the choice of the top directory, so that one comes last.
        for section in unconditional({ !$0.directory.isEmpty }) {
            profiles.add(section.profileLists)
        }
        for prefix in Set(bases.map(\.file.prefix) + keys.map(\.prefix)).sorted() {
            let own: [DocumentSection] = unconditional {
                $0.prefix == prefix && $0.directory.isEmpty
            }
            for section in own { profiles.add(section.profileLists) }
            for section in own where section.assignments != nil {
                for setting in section.content.settings() {
                    profiles.add(variable: setting.name, setting.value)
                }
            }
            for key in keys where key.prefix == prefix {
                profiles.add(variable: key.name, String(untrusted: key.value))
            }
        }
    }

    /// Overrides a layer's own choice, so that the program activates the profiles whose values it gets.
    private func correction(of layer: DocumentLayer, _ lists: [String: [String]]) -> DocumentLayer?
    {
        let final: KeyValuePairs<String, [String]> = [
            "active": profiles.chosen, "include": profiles.included,
        ]
        let members: [DocumentNode.Member] = final.compactMap { name, names in
            // A selection is always one value, which also replaces an inherited variable.
            let isSelection: Bool = name == "active" && profiles.isSelected
            guard let own = lists[name], own != names || isSelection else { return nil }
            return DocumentNode.Member(
                name: "spring.profiles.\(name)", text: names.joined(separator: ","), line: 1)
        }
        guard !members.isEmpty else { return nil }
        return DocumentLayer(
            file: layer.file, settings: DocumentNode(members: members, line: 1),
            family: layer.family)
    }

    /// Plain keys, and the other files of other prefixes, take part as literal assignments.
    private func resolveReferences(
        in layers: inout [DocumentLayer], of directory: String, _ keys: [PlainKey],
        invalid: (DocumentFile, DocumentError) -> Failure
    ) throws(Failure) {
        guard let first = layers.first(where: { $0.assignments != nil })?.file else { return }
        func literal(_ name: String, _ value: some Sequence<UInt8>) -> DotenvAssignment {
            let text: [UInt8] = value.reversed().drop { $0 == 0x0a }.reversed()
            return DotenvAssignment(
                name: Array(SettingName.variable(name).utf8), parts: [.text(text)], line: 1)
        }
        var sources: [(prefix: Int, layer: Int?, lines: [DotenvAssignment])] = []
        let referring: Set<Int> = Set(layers.filter { $0.assignments != nil }.map(\.file.prefix))
        let below: [DocumentLayer] = directories.filter { $0.key.hasPrefix(directory) }
            .sorted { $0.key < $1.key }.flatMap { (try? $0.value.get()) ?? [] }
        for (index, layer) in (layers + below).enumerated() {
            if index < layers.count, let lines = layer.assignments {
                sources.append((layer.file.prefix, index, lines))
            } else if referring != [layer.file.prefix] {
                let path = String(layer.family.directory.dropFirst(directory.count))
                sources.append(
                    (
                        layer.file.prefix, nil,
                        layer.settings.settings().map { literal(path + $0.name, $0.value.utf8) }
                    ))
            }
        }
        for key in keys where key.name.hasPrefix(directory) {
            sources.append(
                (key.prefix, nil, [literal(String(key.name.dropFirst(directory.count)), key.value)])
            )
        }
        sources.sort { $0.prefix < $1.prefix }
        do throws(DotenvResolver.Failure) {
            let resolved: [[DocumentNode.Member]] = try DotenvResolver.resolve(
                sources.map(\.lines), allowsUndefined: false)
            for case let (index?, members) in zip(sources.map(\.layer), resolved) {
                layers[index].settings = DocumentNode(members: members, line: 1)
            }
        } catch {
            throw invalid(sources[error.file].layer.map { layers[$0].file } ?? first, error.error)
        }
    }

    /// Removes from each layer what a later one of its family sets. Maps merge, and a list replaces
    /// a list.
    private static func withoutOverridden(_ layers: [DocumentLayer]) -> [DocumentLayer] {
        var merged: [DocumentLayer] = layers
        for (family, stack) in Dictionary(grouping: layers.indices, by: { layers[$0].family })
        where stack.count > 1 {
            let identity: (String) -> String = family.identity(among: stack.map { layers[$0].file })
            var overridden: Set<String> = []
            // A correction overrides only its own prefix and earlier ones.
            for index in stack.sorted(by: {
                (layers[$0].file.prefix, $0) > (layers[$1].file.prefix, $1)
            }) {
                var own: [String] = []
                merged[index].settings = layers[index].settings.removingLeaves { name, _ in
                    own.append(identity(SettingName.list(containing: name)))
                    return overridden.contains(own[own.count - 1])
                }
                overridden.formUnion(own)
            }
        }
        return merged
    }
}
