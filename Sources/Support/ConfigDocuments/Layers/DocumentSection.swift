/// A part of a configuration file. Spring's files have one per profile, and others only one.
package struct DocumentSection: Equatable, Sendable {
    private static let profileSettings: [String] = [
        "spring.config.activate.onprofile", "spring.profiles",
    ]
    private static let platformSetting: String = "spring.config.activate.oncloudplatform"

    /// The section as it was written.
    package let content: DocumentNode
    /// Nil if the section always applies.
    let condition: ProfileCondition?
    /// The settings of the form `spring.profiles.NAME`, by their name after that prefix. Each is a
    /// list of profiles.
    let profileLists: [String: [String]]
    /// The lines of a `.env` file, whose references also depend on the files of other layers.
    let assignments: [DotenvAssignment]?

    init(_ content: DocumentNode, assignments: [DotenvAssignment]? = nil) throws(DocumentError) {
        try content.checkNameBytes()
        var conditions: [ProfileCondition] = []
        var lists: [String: [String]] = [:]
        var needsPlatform: Bool = false
        for setting in content.settings(under: "spring") {
            let name: String = SettingName.list(containing: setting.name)
            let relaxed: String = SettingName.relaxed(name)
            if Self.profileSettings.contains(relaxed), !setting.value.isEmpty {
                guard let condition = ProfileCondition(setting.value) else {
                    throw DocumentError(
                        line: setting.line,
                        "the profile expression is malformed; write it like `prod & (eu | us)`")
                }
                conditions.append(condition)
            } else if relaxed == Self.platformSetting {
                needsPlatform = true
            } else if name.hasPrefix("spring.profiles.") {
                lists[String(name.trimmingPrefix("spring.profiles.")), default: []] +=
                    ProfileChoice.names(in: setting.value)
            }
        }
        self.content = content
        self.assignments = assignments
        profileLists = lists
        if needsPlatform {
            // Only the application can detect its cloud platform, so such a section never applies.
            condition = .any([])
        } else {
            condition = conditions.isEmpty ? nil : .any(conditions)
        }
    }

    /// The section with other values for its `spring.profiles.NAME` settings.
    package func mappingProfileLists(_ transform: (String) -> String) throws(DocumentError)
        -> DocumentSection
    {
        func visit(_ node: DocumentNode, _ path: String) -> DocumentNode {
            let mapped: DocumentNode.Content
            switch node.content {
            case .null: return node
            case .text(let text):
                mapped = .text(path.hasPrefix(".spring.profiles.") ? transform(text) : text)
            case .list(let elements): mapped = .list(elements.map { visit($0, path) })
            case .map(let members):
                mapped = .map(
                    members.map {
                        .init(name: $0.name, value: visit($0.value, "\(path).\($0.name)"))
                    })
            }
            return DocumentNode(content: mapped, line: node.line)
        }
        guard !profileLists.isEmpty else { return self }
        return try DocumentSection(visit(content, ""), assignments: assignments)
    }

    func applies(to profiles: [String]) -> Bool { condition?.holds(for: Set(profiles)) ?? true }

    /// The content without its condition, which Spring rejects outside of a file.
    var settings: DocumentNode {
        guard condition != nil else { return content }
        return content.removingLeaves { name, _ in
            Self.profileSettings.contains(SettingName.relaxed(SettingName.list(containing: name)))
        }
    }
}

extension DocumentNode {
    /// The settings whose names begin with `prefix`.
    fileprivate func settings(under prefix: String) -> [DocumentSetting] {
        guard case .map(let members) = content else { return [] }
        return DocumentNode(
            content: .map(members.filter { $0.name.hasPrefix(prefix) }), line: line
        ).settings()
    }
}
