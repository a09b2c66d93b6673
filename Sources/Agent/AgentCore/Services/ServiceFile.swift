import MartletConfigDocuments
import MartletTextDecoding

/// A file of service definitions in Consul's format, with `service`, `services`, `check` and
/// `checks`. It can also hold a single service at the top level.
package struct ServiceFile {
    /// The supported file extensions.
    package static let extensions = [".json", ".yaml", ".yml", ".hcl"]
    private static let sections: [String] = ["service", "services", "check", "checks"]

    /// The definitions, before top-level checks are attached.
    private(set) var unresolvedContent = ParsedFile<ServiceDefinition>()
    private let name: String
    /// The ID of services that do not specify one.
    private let defaultID: String

    /// The definitions, with only this file's top-level checks attached.
    package var content: ParsedFile<ServiceDefinition> {
        var content = unresolvedContent
        ServiceDefinition.applyFragments(in: &content)
        return content
    }

    /// Parses a file.
    ///
    /// - Parameters:
    ///   - name: determines the format.
    ///   - node: the node name, which is the ID of services that do not specify one.
    package init(_ bytes: [UInt8], name: String = "", node: String) {
        self.name = name
        defaultID = node
        do throws(DefinitionError) {
            try read(DocumentNode.definitions(bytes, name: name))
        } catch {
            unresolvedContent.errors.append(error)
            if unresolvedContent.fragments.isEmpty { rejectChecks(mentionedIn: bytes) }
        }
        let services = unresolvedContent.items
        for (position, fragment) in unresolvedContent.fragments.enumerated() {
            let index = fragment.serviceID.flatMap { ServiceDefinition.index(of: $0, in: services) }
            unresolvedContent.fragments[position].place = index.map { services[$0].qualifiedID }
        }
    }

    private mutating func read(_ root: DocumentNode) throws(DefinitionError) {
        guard case .map(let members) = root.content else {
            throw DefinitionError(
                line: root.line, cause: "the file defines no service",
                remedy: "write `service:` and below it `name: NAME`")
        }
        for member in members where Self.sections.contains(member.name.lowercased()) {
            guard member.value.content == .null else { continue }
            unresolvedContent.errors.append(
                DefinitionError(
                    line: member.value.line, cause: "\(member.name) is empty",
                    remedy: "indent the lines that belong to it"))
        }
        // Consul's package installs a consul.hcl that holds only comments.
        if members.isEmpty, name.hasSuffix(".hcl") {
            return unresolvedContent.warnings.append(.warning(cause: "the file defines no service"))
        }
        let names = Set(members.map { FileObject.normalized($0.name) })
        if names.contains("serviceid") { return addCheck(root) }
        // The check of a service that lacks its name must not become a check of the node.
        let hasServiceSection: Bool = !names.isDisjoint(with: ["service", "services"])
        let hasServiceFields: Bool = !names.isDisjoint(with: ["id", "port", "address", "tags"])
        let isService: Bool = names.contains("name") || (hasServiceFields && !hasServiceSection)
        guard !isService,
            !names.isDisjoint(
                with: Self.sections + ConsulAgentSettings.names.map(FileObject.normalized))
        else { return addService(root) }
        var file = try FileObject(root, "the file")
        for node in file.elements("service") + file.elements("services") { addService(node) }
        for node in file.elements("check") + file.elements("checks") { addCheck(node) }
        let ignored = file.discard(ConsulAgentSettings.names).map(\.name)
        if !ignored.isEmpty {
            unresolvedContent.warnings.append(
                .warning(
                    cause:
                        "Consul's agent settings are ignored: \(ignored.joined(separator: ", "))",
                    remedy: "kvagent takes its settings from flags"))
        }
        try file.finish()
    }

    private mutating func addService(_ node: DocumentNode) {
        do throws(DefinitionError) {
            var object = try FileObject(node, "a service")
            let settings = object.remainingNames
            let service = try ServiceDefinition(&object, defaultID: defaultID)
            if let path = node.mergedMembers?.first(where: {
                FileObject.normalized($0.name) == "socketpath"
            }),
                !path.value.isBlank
            {
                unresolvedContent.warnings.append(
                    .warning(
                        line: path.value.line, cause: "socket_path is ignored",
                        remedy: "clients find the service by address and port"))
            }
            for member in node.mergedMembers ?? []
            where ["namespace", "partition"].contains(FileObject.normalized(member.name))
                && !member.value.isBlank && member.value.content != .text("default")
            {
                unresolvedContent.warnings.append(
                    .warning(
                        line: member.value.line, cause: "\(member.name) is ignored",
                        remedy: "give services that must stay apart different names"))
            }
            unresolvedContent.items.append(service)
            unresolvedContent.statedSettings[service.identity] = settings
        } catch {
            unresolvedContent.errors.append(error)
        }
    }

    private mutating func addCheck(_ node: DocumentNode) {
        // The ID is read first, so that an error in the check affects only its own service.
        let serviceID = node.mergedMembers?.lazy.compactMap { member -> String? in
            guard FileObject.normalized(member.name) == "serviceid",
                case .text(let id) = member.value.content, !id.isEmpty
            else { return nil }
            return id
        }.first
        do throws(DefinitionError) {
            var object = try FileObject(node, "a check")
            let check = try CheckDefinition(
                &object, of: ServiceDefinition(name: defaultID, id: "node:\(defaultID)"),
                number: unresolvedContent.fragments.count + 1)
            unresolvedContent.fragments.append(
                TopLevelCheck(serviceID: serviceID, check: check, file: name, line: node.line))
        } catch {
            unresolvedContent.errors.append(error)
            unresolvedContent.fragments.append(
                .rejected(serviceID: serviceID, file: name, line: node.line))
        }
    }

    /// A file with a syntax error can still show which services it was meant to check.
    private mutating func rejectChecks(mentionedIn bytes: [UInt8]) {
        let pattern = /(?i)service_?id["']?[ \t]*[:=][ \t]*["']?([^\s"',}]+)/
        var ids: Set<String> = []
        for line in String(untrusted: bytes).split(whereSeparator: \.isNewline) {
            let code = line.prefix { $0 != "#" }
            guard FileObject.normalized(String(code)).contains("serviceid") else { continue }
            ids.formUnion(code.matches(of: pattern).map { String($0.1) })
        }
        unresolvedContent.areFragmentsGuessed = true
        unresolvedContent.fragments += ids.sorted().map {
            .rejected(serviceID: $0, file: name, line: nil)
        }
    }
}
