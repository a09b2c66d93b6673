import KVDiscovery
import MartletConfigDocuments
import MartletJSONCoding

/// A node's record in the store, so that a node without services is listed too. The key has no
/// second slash, which makes readers of instances ignore it.
struct NodeRecord: Hashable, Sendable {

    var address: String
    var metadata: [String: String] = [:]
    /// The node's own checks. Each of its instances has copies, for readers of single instances.
    var checks: [ServiceInstance.Check] = []
    /// Nil for the node of an agent.
    var external: External?

    /// What a client has registered for a node that has no agent.
    struct External: Hashable, Sendable {
        var id: String = ""
        var taggedAddresses: [String: String] = [:]
        /// How an external monitor should run each check, by check ID. No agent does.
        var definitions: [String: [String: String]] = [:]
    }

    static func key(of node: String, _ keys: InstanceKeys) -> String { keys.nodesPrefix + node }

    /// The record without the results of its checks.
    var withoutHealth: NodeRecord {
        var record: NodeRecord = self
        for index in checks.indices {
            record.checks[index].status = .passing
            record.checks[index].reason = ""
        }
        return record
    }

    var bytes: [UInt8] {
        var members: [(String, JSON)] = [
            ("nodeAddress", .string(address)), ("meta", .strings(metadata)),
        ]
        if !checks.isEmpty { members.append(("checks", .array(checks.map(Self.json)))) }
        if let external {
            let definitions = external.definitions.sorted { $0.key < $1.key }
            let fields: [(String, JSON)] = [
                ("id", .string(external.id)),
                ("taggedAddresses", .strings(external.taggedAddresses)),
                ("definitions", .object(definitions.map { ($0, .strings($1)) })),
            ]
            members.append(("external", .object(fields)))
        }
        return Array(JSON.object(members).text.utf8)
    }

    private static func json(_ check: ServiceInstance.Check) -> JSON {
        .strings([
            "id": check.id, "name": check.name, "status": check.status.rawValue,
            "reason": check.reason, "notes": check.notes, "kind": check.kind,
        ])
    }
}

extension NodeRecord {
    init?(_ bytes: [UInt8]) {
        guard var object = try? FileObject(DocumentNode.definitions(bytes), "a node"),
            let address = try? object.string("nodeAddress")
        else { return nil }
        self.init(address: address, metadata: (try? object.stringMap("meta")) ?? [:])
        checks = object.elements("checks").compactMap(Self.check)
        external = object.take("external").flatMap { try? Self.external($0) }
    }

    private static func external(_ node: DocumentNode) throws(DefinitionError) -> External {
        var object = try FileObject(node, "external")
        var external = External(
            id: try object.string("id") ?? "",
            taggedAddresses: try object.stringMap("taggedAddresses") ?? [:])
        for check in object.take("definitions")?.mergedMembers ?? [] {
            for field in check.value.mergedMembers ?? [] {
                guard case .text(let text) = field.value.content else { continue }
                external.definitions[check.name, default: [:]][field.name] = text
            }
        }
        return external
    }

    private static func check(_ node: DocumentNode) -> ServiceInstance.Check? {
        guard var object = try? FileObject(node, "a check") else { return nil }
        func text(_ name: String) -> String { (try? object.string(name)) ?? "" }
        var check = ServiceInstance.Check(
            name: text("name"), status: .init(rawValue: text("status")) ?? .critical,
            reason: text("reason"))
        check.id = text("id")
        check.notes = text("notes")
        check.kind = text("kind")
        return check
    }
}

extension JSON {
    static func strings(_ texts: [String: String]) -> JSON {
        .object(texts.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) })
    }

    static func strings(_ texts: [String]) -> JSON { .array(texts.map(JSON.string)) }
}
