import KVDiscovery
import MartletConfigDocuments
import MartletSettings
import MartletTextDecoding

extension ServiceDefinition {
    /// The limit per service, because each check needs a task, and a process or connection while it
    /// runs.
    static let maxChecks: Int = 20
    /// Consul's settings that have no effect here.
    private static let ignored: [String] = [
        "token", "namespace", "partition", "locality", "socket_path",
    ]
    /// Consul's service mesh settings. They are rejected, because ignoring them would silently drop
    /// requested behaviour.
    private static let meshSettings: [String] = ["kind", "proxy", "connect"]

    /// Reads a service in Consul's format, from a file or from a registration request.
    ///
    /// - Parameter defaultID: the ID in the store of a service that has none.
    init(_ object: inout FileObject, defaultID: String) throws(DefinitionError) {
        guard let name = try object.string("name") else {
            throw DefinitionError(
                line: object.line, cause: "the service has no name", remedy: "add name")
        }
        if let fault = InstanceKeys.fault(inName: name) {
            throw DefinitionError(
                line: object.line, cause: "invalid service name \"\(name)\": \(fault)",
                remedy: "choose another name")
        }
        let id = try object.string("id").flatMap { $0.isEmpty ? nil : $0 }
        self.init(name: name, id: id.map(Self.storedID) ?? defaultID)
        localID = id ?? name
        address = try object.string("address").flatMap { $0.isEmpty ? nil : $0 }
        port = try object.integer("port", 0...65_535) ?? 0
        zone = try object.string("zone").flatMap { $0.isEmpty ? nil : $0 }
        if let zone, !ZoneName.isValid(zone) {
            throw DefinitionError(
                line: object.line, cause: "\(zone.debugDescription) is not a valid zone",
                remedy: ZoneName.remedy)
        }
        tags = try object.strings("tags") ?? []
        metadata = try object.stringMap("meta") ?? [:]
        isInMaintenance = try object.bool("maintenance") ?? false
        enablesTagOverride = try object.bool("enable_tag_override") ?? false
        taggedAddresses = Self.taggedAddresses(object.take("tagged_addresses"))
        if let weights = object.take("weights") {
            var weights = try FileObject(weights, "weights")
            weight = try weights.integer("passing", 0...65_535) ?? 1
            warningWeight = try weights.integer("warning", 0...65_535) ?? 1
            try weights.finish()
        }
        try readChecks(&object)
        for name in Self.ignored { _ = object.take(name) }
        for name in Self.meshSettings {
            guard let node = object.take(name), !node.isZero, node.content != .text("typical")
            else { continue }
            throw DefinitionError(
                line: node.line, cause: "\(name) is a service mesh setting, which is not supported",
                remedy: "remove it")
        }
        try object.finish()
    }

    private mutating func readChecks(_ object: inout FileObject) throws(DefinitionError) {
        let nodes = object.elements("check") + object.elements("checks")
        guard nodes.count <= Self.maxChecks else {
            throw DefinitionError(
                line: object.line, cause: "\(name) has \(nodes.count) checks",
                remedy: "use at most \(Self.maxChecks) per service")
        }
        for (number, node) in zip(1..., nodes) {
            var check = try FileObject(node, "a check")
            let consulID = "service:\(localID)" + (nodes.count > 1 ? ":\(number)" : "")
            checks.append(
                try CheckDefinition(&check, of: self, number: number, defaultID: consulID))
        }
    }

    /// Consul allows any ID. An ID that cannot be part of a key is percent-encoded.
    private static func storedID(_ id: String) -> String {
        guard InstanceKeys.fault(inName: id) != nil else { return id }
        return PercentEncoding.encode(id.utf8) { $0 <= 0x20 || "/.%\u{7f}".utf8.contains($0) }
    }

    /// Stored definitions can have entries in another form, which are ignored.
    private static func taggedAddresses(
        _ node: DocumentNode?
    ) -> [String: ServiceInstance.TaggedAddress] {
        guard let members = node?.mergedMembers else { return [:] }
        var addresses: [String: ServiceInstance.TaggedAddress] = [:]
        for member in members {
            guard var endpoint = try? FileObject(member.value, member.name),
                let host = try? endpoint.string("address")
            else { continue }
            addresses[member.name] = ServiceInstance.TaggedAddress(
                host: host, port: (try? endpoint.integer("port", 0...65_535)) ?? 0)
        }
        return addresses
    }
}
