/// The choice of the files and sections that apply.
package struct LayerSelection: Equatable, Sendable {
    /// The active profiles. A later one overrides an earlier one.
    package var profiles: [String]
    /// File names. In a directory that has one of them, only these and their profile files
    /// apply, and a later one overrides an earlier one.
    package var files: [String]

    package init(profiles: [String] = [], files: [String] = []) {
        self.profiles = profiles
        self.files = files
    }
}

/// The settings that the files of one directory supply, after profiles and overrides.
///
/// Unrelated files have no precedence over each other, so two layers can still have the same
/// setting. The caller decides whether they agree.
package struct DocumentLayers: Equatable, Sendable {
    /// The settings of one section that no other section overrides.
    package struct Layer: Equatable, Sendable {
        package let file: String
        package fileprivate(set) var settings: DocumentNode
        fileprivate var assignments: [DotenvAssignment]?
    }

    package private(set) var layers: [Layer] = []
    /// The profiles that a file name, a condition or a group mentions.
    package private(set) var knownProfiles: Set<String> = []
    /// Those that apply, which includes the ones that a Spring base file activates.
    package private(set) var activeProfiles: Set<String> = []

    /// - Parameters:
    ///   - files: the names of the directory's configuration files, sorted.
    ///   - selection: the profiles or files that apply.
    ///   - read: returns a file's sections. It is not called for the files of inactive profiles.
    ///   - invalid: makes the error for a file that does not fit with the others.
    package init<Failure: Error>(
        files: [String], selection: LayerSelection,
        read: (String) throws(Failure) -> [DocumentSection],
        invalid: (_ file: String, DocumentError) -> Failure
    ) throws(Failure) {
        for family in FileFamily.families(of: files, selection) {
            var bases: [String: [DocumentSection]] = [:]
            var lists: [String: [String]] = [:]
            for file in family.files(for: []) {
                let sections: [DocumentSection] = try read(file.name)
                bases[file.name] = sections
                for section in sections where section.condition == nil {
                    lists.merge(section.profileLists) { _, later in later }
                }
            }
            let active: [String] = Self.activate(selection.profiles, lists)
            activeProfiles.formUnion(active)
            knownProfiles.formUnion(family.files.flatMap(\.profiles))
            for name in lists.keys where name.hasPrefix("group.") {
                knownProfiles.insert(String(name.trimmingPrefix("group.")))
            }
            var stack: [Layer] = []
            for file in family.files(for: active) {
                let sections = if let base = bases[file.name] { base } else { try read(file.name) }
                stack += applicable(sections, of: file.name, Set(active))
            }
            try Self.resolveReferences(in: &stack, invalid: invalid)
            // The application must not activate the base file's choice instead.
            if lists["active"] != nil, !selection.profiles.isEmpty, let file = stack.first?.file {
                let member = DocumentNode.Member(
                    name: "spring.profiles.active",
                    text: selection.profiles.joined(separator: ","), line: 1)
                stack.append(Layer(file: file, settings: DocumentNode(members: [member], line: 1)))
            }
            layers += Self.withoutOverridden(stack, identity: family.identity)
        }
    }

    private mutating func applicable(
        _ sections: [DocumentSection], of file: String, _ active: Set<String>
    ) -> [Layer] {
        knownProfiles.formUnion(sections.flatMap { $0.condition?.profiles ?? [] })
        return sections.filter { $0.condition?.holds(for: active) ?? true }
            .map { Layer(file: file, settings: $0.settings, assignments: $0.assignments) }
    }

    private static func resolveReferences<Failure: Error>(
        in stack: inout [Layer], invalid: (String, DocumentError) -> Failure
    ) throws(Failure) {
        let resolved: [[DocumentNode.Member]]
        do throws(DotenvResolver.Failure) {
            resolved = try DotenvResolver.resolve(
                stack.map { $0.assignments ?? [] }, allowsUndefined: false)
        } catch {
            throw invalid(stack[error.file].file, error.error)
        }
        for index in stack.indices where stack[index].assignments != nil {
            stack[index].settings = DocumentNode(members: resolved[index], line: 1)
        }
    }

    /// The active profiles in Spring's order: included ones first, and each before its group.
    private static func activate(_ selected: [String], _ lists: [String: [String]]) -> [String] {
        var pending: [String] =
            lists["include", default: []] + (selected.isEmpty ? lists["active"] ?? [] : selected)
        if pending.isEmpty { pending = lists["default"] ?? ["default"] }
        pending.reverse()
        var active: [String] = []
        var seen: Set<String> = []
        while let profile = pending.popLast() {
            guard seen.insert(profile).inserted else { continue }
            active.append(profile)
            pending += lists["group.\(profile)", default: []].reversed()
        }
        return active
    }

    /// Removes from each layer what a later one sets. Maps merge, and a list replaces a list.
    private static func withoutOverridden(_ stack: [Layer], identity: (String) -> String) -> [Layer]
    {
        guard stack.count > 1 else { return stack }
        var overridden: Set<String> = []
        return stack.reversed().map { layer in
            var own: [String] = []
            let settings: DocumentNode = layer.settings.removingLeaves { name, _ in
                own.append(identity(SettingName.list(containing: name)))
                return overridden.contains(own[own.count - 1])
            }
            overridden.formUnion(own)
            return Layer(file: layer.file, settings: settings)
        }.reversed()
    }
}
