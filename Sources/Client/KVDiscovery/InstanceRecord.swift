import MartletJSONCoding
import MartletTextDecoding

/// The JSON form of an instance. It is compatible with gRPC's resolver for etcd (`Op`, `Addr`)
/// and with readers of SkyDNS records (`host`, `port`, `weight`).
package struct InstanceRecord {
    private var host = ""
    private var port: Int?
    private var address = ""
    private(set) var endpoints: [[UInt8]] = []
    private var tags: [String] = []
    private var metadata: [String: String] = [:]
    private var status = ServiceInstance.Status.passing
    private var weight = 1
    private var warningWeight: Int?
    private var node = ""
    private var zone: String = ""
    private var checks: [ServiceInstance.Check] = []
    private var nodeAddress = ""
    private var usesNodeAddress = false
    private var localID = ""
    private var enablesTagOverride = false
    private var taggedAddresses: [String: ServiceInstance.TaggedAddress] = [:]
    private var applied: AppliedOverride?
    private var nodeShare: NodeShare?

    /// Encodes an instance as one line of JSON.
    package static func bytes(of instance: ServiceInstance) -> [UInt8] {
        var members: [(String, JSON)] = [
            ("Op", .integer(0)), ("Addr", .string(instance.address)),
            ("host", .string(instance.host)), ("port", .integer(Int64(instance.port))),
            ("weight", .integer(Int64(instance.weight))),
            ("status", .string(instance.status.rawValue)),
        ]
        if instance.warningWeight != instance.weight {
            members.append(("warningWeight", .integer(Int64(instance.warningWeight))))
        }
        if !instance.node.isEmpty { members.append(("node", .string(instance.node))) }
        if !instance.zone.isEmpty { members.append(("zone", .string(instance.zone))) }
        if !instance.tags.isEmpty {
            members.append(("tags", .array(instance.tags.map { .string($0) })))
        }
        if !instance.metadata.isEmpty {
            let pairs = instance.metadata.sorted { $0.key < $1.key }
            // gRPC 1.71 panics if the resolver passes on a `Metadata` that is a map.
            members.append(("meta", .object(pairs.map { ($0.key, .string($0.value)) })))
        }
        if !instance.checks.isEmpty {
            members.append(("checks", .array(instance.checks.map(Self.object))))
        }
        members += nonEmpty([("nodeAddress", instance.nodeAddress), ("localID", instance.localID)])
        if instance.usesNodeAddress { members.append(("usesNodeAddress", .bool(true))) }
        if instance.enablesTagOverride { members.append(("enablesTagOverride", .bool(true))) }
        if !instance.taggedAddresses.isEmpty {
            let endpoints = instance.taggedAddresses.sorted { $0.key < $1.key }.map {
                tag, endpoint -> (String, JSON) in
                (
                    tag,
                    .object([
                        ("host", .string(endpoint.host)), ("port", .string("\(endpoint.port)")),
                    ])
                )
            }
            members.append(("taggedEndpoints", .object(endpoints)))
        }
        if let applied = instance.applied { members.append(("appliedOverride", object(applied))) }
        if let share = instance.nodeShare {
            let fields: [(String, JSON)] = [
                ("checks", .array(share.checkIDs.map(JSON.string))),
                ("ownStatus", .string(share.ownStatus.rawValue)),
            ]
            members.append(("nodeShare", .object(fields)))
        }
        var out: [UInt8] = []
        JSON.object(members).append(to: &out)
        return out
    }

    private static func object(_ check: ServiceInstance.Check) -> JSON {
        .object(
            [
                ("name", .string(check.name)), ("status", .string(check.status.rawValue)),
                ("reason", .string(check.reason)),
            ] + nonEmpty([("id", check.id), ("notes", check.notes), ("kind", check.kind)]))
    }

    private static func object(_ applied: AppliedOverride) -> JSON {
        var members: [(String, JSON)] = []
        if let reason = applied.override.drainReason { members.append(("drain", .string(reason))) }
        if let weight = applied.override.weight {
            members.append(("weight", .integer(Int64(weight))))
        }
        return .object(
            members + [
                ("registeredStatus", .string(applied.status.rawValue)),
                ("registeredWeight", .integer(Int64(applied.weight))),
                ("registeredWarningWeight", .integer(Int64(applied.warningWeight))),
                ("addedCheck", .bool(applied.addedCheck)),
            ])
    }

    private static func nonEmpty(_ members: [(String, String)]) -> [(String, JSON)] {
        members.filter { !$1.isEmpty }.map { ($0, .string($1)) }
    }

    func fill(_ instance: inout ServiceInstance) {
        instance.host = host
        instance.port = port ?? 0
        if host.isEmpty, let (host, port) = InstanceReader.address(address) {
            instance.host = host
            instance.port = port
        }
        instance.tags = tags
        instance.metadata = metadata
        instance.status = status
        instance.weight = weight
        instance.warningWeight = warningWeight ?? weight
        instance.node = node
        instance.zone = zone
        instance.checks = checks
        instance.nodeAddress = nodeAddress
        instance.usesNodeAddress = usesNodeAddress
        instance.localID = localID
        instance.enablesTagOverride = enablesTagOverride
        instance.taggedAddresses = taggedAddresses
        instance.applied = applied
        instance.nodeShare = nodeShare
    }

    /// Reads a node's record, whose properties have the same names as an instance's.
    static func nodeHealth(_ bytes: [UInt8]) -> NodeHealth? {
        var record = InstanceRecord()
        guard (try? record.read(bytes, maxDepth: InstanceReader.maxDepth)) != nil else {
            return nil
        }
        return NodeHealth(address: record.nodeAddress, checks: record.checks)
    }

    mutating func read(_ bytes: [UInt8], maxDepth: Int) throws(JSONReader.ParseError) {
        var reader = JSONReader(bytes, maxDepth: maxDepth)
        try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
            guard try reader.kind() != .null else { return try reader.skipValue() }
            // Match names case-insensitively, like the Go programs that write most records.
            switch String(untrusted: name).lowercased() {
            case "host": host = try reader.text()
            case "port": port = try reader.count(upTo: 65_535)
            case "addr", "address": address = try reader.text()
            case "endpoints" where try reader.kind() == .array:
                try reader.readArray { (reader) throws(JSONReader.ParseError) in
                    endpoints.append(Array(try reader.textOrEmpty().utf8))
                }
            case "weight": weight = try reader.count(upTo: Int(Int32.max))
            case "warningweight": warningWeight = try reader.count(upTo: Int(Int32.max))
            case "node": node = try reader.text()
            case "zone": zone = try reader.textOrEmpty()
            case "nodeaddress": nodeAddress = try reader.textOrEmpty()
            case "localid": localID = try reader.textOrEmpty()
            case "usesnodeaddress": usesNodeAddress = try reader.readBool()
            case "enablestagoverride": enablesTagOverride = try reader.readBool()
            case "taggedendpoints":
                try reader.readObject { (reader, tag) throws(JSONReader.ParseError) in
                    let endpoint = try reader.textsByName()
                    taggedAddresses[String(untrusted: tag)] = .init(
                        host: endpoint["host"] ?? "",
                        port: endpoint["port"].flatMap { Int($0) } ?? 0)
                }
            case "appliedoverride": applied = try reader.appliedOverride()
            case "nodeshare": nodeShare = try reader.nodeShare()
            case "tags": tags = try reader.texts()
            case "metadata", "meta": metadata = try reader.textsByName()
            case "status": status = try reader.status()
            case "checks":
                try reader.readArray { (reader) throws(JSONReader.ParseError) in
                    checks.append(try reader.check())
                }
            default: try reader.skipValue()
            }
        }
        guard reader.isAtEnd() else { throw reader.fault("unexpected data after the object") }
    }
}

extension JSONReader {
    fileprivate mutating func text() throws(ParseError) -> String {
        String(untrusted: try readString())
    }

    /// Reads a string, and tolerates the other types that foreign writers use for the property.
    fileprivate mutating func textOrEmpty() throws(ParseError) -> String {
        if try kind() == .string { return try text() }
        try skipValue()
        return ""
    }

    /// Reads a number, which may be quoted.
    fileprivate mutating func count(upTo limit: Int) throws(ParseError) -> Int {
        let start = offset
        let digits = try kind() == .string ? text() : String(decoding: readNumber(), as: UTF8.self)
        guard let number = Int(digits), (0...limit).contains(number) else {
            throw fault("\(digits) is not an integer from 0 to \(limit)", at: start)
        }
        return number
    }

    fileprivate mutating func texts() throws(ParseError) -> [String] {
        var texts: [String] = []
        try readArray { (reader) throws(ParseError) in texts.append(try reader.text()) }
        return texts
    }

    /// Reads the string properties of an object. gRPC's metadata can have any type, so other values
    /// are skipped.
    fileprivate mutating func textsByName() throws(ParseError) -> [String: String] {
        var texts: [String: String] = [:]
        guard try kind() == .object else {
            try skipValue()
            return texts
        }
        try readObject { (reader, name) throws(ParseError) in
            guard try reader.kind() == .string else { return try reader.skipValue() }
            texts[String(untrusted: name)] = try reader.text()
        }
        return texts
    }

    fileprivate mutating func status() throws(ParseError) -> ServiceInstance.Status {
        let start = offset
        let name = try text()
        guard let status = ServiceInstance.Status(rawValue: name) else {
            throw fault("unknown status \(name)", at: start)
        }
        return status
    }

    fileprivate mutating func appliedOverride() throws(ParseError) -> AppliedOverride {
        var applied = AppliedOverride()
        try readObject { (reader, name) throws(ParseError) in
            switch String(untrusted: name) {
            case "drain": applied.override.drainReason = try reader.text()
            case "weight": applied.override.weight = try reader.count(upTo: Int(Int32.max))
            case "registeredStatus": applied.status = try reader.status()
            case "registeredWeight": applied.weight = try reader.count(upTo: Int(Int32.max))
            case "registeredWarningWeight":
                applied.warningWeight = try reader.count(upTo: Int(Int32.max))
            case "addedCheck": applied.addedCheck = try reader.readBool()
            default: try reader.skipValue()
            }
        }
        return applied
    }

    fileprivate mutating func nodeShare() throws(ParseError) -> NodeShare {
        var share = NodeShare(checkIDs: [], ownStatus: .critical)
        try readObject { (reader, name) throws(ParseError) in
            switch String(untrusted: name) {
            case "checks": share.checkIDs = try reader.texts()
            case "ownStatus": share.ownStatus = try reader.status()
            default: try reader.skipValue()
            }
        }
        return share
    }

    fileprivate mutating func check() throws(ParseError) -> ServiceInstance.Check {
        var check = ServiceInstance.Check(name: "", status: .passing)
        try readObject { (reader, name) throws(ParseError) in
            switch String(untrusted: name) {
            case "name": check.name = try reader.text()
            case "status": check.status = try reader.status()
            case "reason": check.reason = try reader.text()
            case "id": check.id = try reader.textOrEmpty()
            case "notes": check.notes = try reader.textOrEmpty()
            case "kind": check.kind = try reader.textOrEmpty()
            default: try reader.skipValue()
            }
        }
        return check
    }
}
