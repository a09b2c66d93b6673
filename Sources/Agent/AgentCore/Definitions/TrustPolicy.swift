/// Restricts what definitions in the store may do on this node.
///
/// Without it, any client with write permission could run programs and replace files on every node,
/// with the agent's privileges.
struct TrustPolicy: Sendable {
    /// The key prefix of definitions in the store; nil if there is none.
    let prefix: String?
    /// Whether definitions in the store are trusted like local files.
    let isFull: Bool

    private static let remedy =
        "define it in a local file, or start the agent with --trust-store"

    /// Removes the definitions that require trust from a stored file, and reports each as an error.
    func limit<Item>(
        _ content: ParsedFile<Item>, of name: String, _ isDangerous: (Item) -> String?
    ) -> ParsedFile<Item> {
        guard !isFull, let prefix, name.hasPrefix(prefix) else { return content }
        var limited = content
        limited.items = []
        for item in content.items {
            if let danger = isDangerous(item) {
                var fault = DefinitionError(cause: "\(item.title) \(danger)", remedy: Self.remedy)
                fault.requiresTrust = true
                limited.errors.append(fault)
            } else {
                limited.items.append(item)
            }
        }
        return limited
    }

    /// Applies the policy to a file's services, and to its top-level checks that run programs.
    func limit(
        services content: ParsedFile<ServiceDefinition>, of name: String
    ) -> ParsedFile<ServiceDefinition> {
        var limited = limit(content, of: name, \.trustReason)
        guard !isFull, let prefix, name.hasPrefix(prefix) else { return limited }
        for (index, fragment) in content.fragments.enumerated() where fragment.check.runsProgram {
            var fault = DefinitionError(
                line: fragment.line, cause: "the check runs a program", remedy: Self.remedy)
            fault.requiresTrust = true
            limited.errors.append(fault)
            limited.fragments[index] = .rejected(
                serviceID: fragment.serviceID, file: name, line: fragment.line)
            limited.fragments[index].place = fragment.place
        }
        return limited
    }
}

extension ServiceDefinition {
    /// Why the definition requires trust; nil if it does not.
    var trustReason: String? {
        checks.contains(where: \.runsProgram) ? "has a check that runs a program" : nil
    }
}

extension CheckDefinition {
    fileprivate var runsProgram: Bool {
        switch probe {
        case .command: true
        case .http, .tcp, .grpc, .report, .udp, .h2ping, .unusable: false
        }
    }
}

extension TemplateDefinition {
    /// Why the definition requires trust, which every template does.
    var trustReason: String? { "writes a file" }
}
