import HashTreeCollections
import KVDiscovery
import MartletIPAddresses
import MartletTextDecoding

/// Resolves services and nodes under the names that Consul uses:
///
/// - `[TAG.]NAME.service.DOMAIN` and `_NAME._TAG[.service].DOMAIN`: the instances in service.
///   `_tcp` and `_udp` match any tag. Only the second form finds a name with dots.
/// - `NODE.node.DOMAIN`: this node, or a node that has instances or a node record.
/// - `HEX.addr.DOMAIN`: the address that the digits represent, which SRV records use as target.
/// - The reverse names of nodes and instances.
///
/// `DATACENTER` or `DATACENTER.dc` may precede the domain. A name that exists only as the parent of
/// others gets a response without records, because NXDOMAIN would deny all of them (RFC 8020).
package struct DNSZone: Sendable {
    private static let negativeSeconds: UInt32 = 0
    /// An A record whose name is compressed.
    private static let minRecordBytes: Int = 16
    private static let anyTag: [String] = ["tcp", "udp"]
    private static let branches: [String] = ["service", "node", "addr"]

    private let domain: [String]
    /// The TTL of records.
    private let seconds: UInt32
    /// The agent's own node, which is the zone's name server and names the datacenter.
    package var machine: ServiceDefinition.Machine = .init(node: "", address: "")
    /// A service that does not fit gets a random sample that just exceeds this size.
    var maxResponseBytes: Int = 65_535

    /// A zone, by default `consul`.
    package init(domain: String = "consul", seconds: UInt32 = 0) {
        self.domain = domain.lowercased().split(separator: ".").map(String.init)
        self.seconds = seconds
    }

    /// The zone's response to a question. Aliases are not followed.
    package func resolve(_ question: DNSRequest, _ catalog: InstanceCatalog) -> DNSResponse {
        resolve(question.labels, question.kind, catalog)
    }

    func resolve(
        _ name: [String], _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse {
        if let address = DNSName.address(ofReverse: name) {
            return reverse(address, kind, catalog)
        }
        guard name.suffix(domain.count) == domain[...] else { return DNSResponse(.refused) }
        let found: DNSResponse? = lookUp(name.dropLast(domain.count), kind, catalog)
        var response: DNSResponse = found ?? DNSResponse(.noSuchName)
        if response.records.isEmpty {
            response.authority = [
                DNSRecord(startOfAuthority, seconds: Self.negativeSeconds, labels: domain)
            ]
        }
        return response
    }

    /// The records of a name relative to the domain; nil if the name does not exist.
    private func lookUp(
        _ name: [String], _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse? {
        if name.isEmpty { return apex(kind) }
        if name == ["ns"] { return resolve(hosts: [machine.address], kind) }
        let labels: [String] = withoutDatacenter(name)
        guard let branch = labels.last, name != ["dc"] else { return DNSResponse() }
        let rest: [String] = labels.dropLast()
        if rest.isEmpty, Self.branches.contains(branch) { return DNSResponse() }
        switch branch {
        case "service":
            return underscoreService(rest, kind, catalog) ?? plainService(rest, kind, catalog)
        case "node": return node(rest.joined(separator: "."), kind, catalog)
        case "addr":
            guard rest.count == 1, let address = DNSName.address(ofHex: rest[0]) else { return nil }
            let record = DNSRecord(.address(address), seconds: seconds)
            return DNSResponse(records: kind == .any || kind == record.kind ? [record] : [])
        default: return underscoreService(labels, kind, catalog)
        }
    }

    private func withoutDatacenter(_ labels: [String]) -> [String] {
        let datacenter: String = machine.datacenter
        if labels.suffix(2) == [datacenter, "dc"] { return labels.dropLast(2) }
        guard labels.last == datacenter else { return labels }
        // In a datacenter named `service`, `web.service` still is a service.
        let isBranch: Bool =
            Self.branches.contains(datacenter)
            && !Self.branches.contains(labels.dropLast().last ?? "")
        return isBranch ? labels : labels.dropLast()
    }

    private func resolve(hosts: [String], _ kind: DNSRequest.Kind?) -> DNSResponse {
        DNSResponse(records: DNSRecord.records(ofHosts: hosts.map { ($0, seconds) }, kind: kind))
    }

    // MARK: - The apex

    private var startOfAuthority: DNSRecord.Content {
        .authority(zone: domain, seconds: Self.negativeSeconds)
    }

    private func apex(_ kind: DNSRequest.Kind?) -> DNSResponse {
        // The target of an NS record must not be an alias (RFC 2181, section 10.3).
        let hostName: [String]? =
            IPAddress(machine.address) == nil ? DNSName.labels(machine.address) : nil
        let records: [DNSRecord] = [startOfAuthority, .nameServer(hostName ?? ["ns"] + domain)]
            .map { DNSRecord($0, seconds: seconds) }
        return DNSResponse(records: records.filter { kind == .any || kind == $0.kind })
    }

    // MARK: - Services

    private func plainService(
        _ labels: [String], _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse? {
        guard let name = labels.last else { return nil }
        let tag: String = labels.dropLast().joined(separator: ".")
        if let answer = resolve(service: name, tag: tag.isEmpty ? nil : tag, kind, catalog) {
            return answer
        }
        let isParent: Bool = catalog.directory.names(matching: name).contains { service in
            catalog.names[.tags(service: service.exact)].lazy.map { $0.lowercased() }.contains {
                $0.hasSuffix("." + tag)
                    && catalog.names.contains(service, under: .servicesBelow("", tag: $0.exact))
            }
        }
        return isParent ? DNSResponse() : nil
    }

    /// The form of RFC 2782. A name with dots has its underscore before the first label.
    private func underscoreService(
        _ labels: [String], _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse? {
        guard let last = labels.last, last.hasPrefix("_") else { return nil }
        let label = String(last.dropFirst())
        let tag: String? = Self.anyTag.contains(label) ? nil : label
        let name: String = labels.dropLast().joined(separator: ".")
        if name.hasPrefix("_") {
            return resolve(service: String(name.dropFirst()), tag: tag, kind, catalog)
        }
        // A service whose own name begins with an underscore takes precedence.
        guard !name.isEmpty || catalog.directory.names(matching: last).isEmpty else { return nil }
        return catalog.names.contains(.servicesBelow(name.exact, tag: tag?.exact))
            ? DNSResponse() : nil
    }

    private func resolve(
        service: String, tag: String?, _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse? {
        // The preferred instances, then the others.
        let groups: [InstanceCatalog.Selection] = [true, false]
            .map { .init(service: service.lowercased().exact, tag: tag?.exact, isPreferred: $0) }
            .filter(catalog.targets.contains)
        guard !groups.isEmpty else { return nil }
        let limit: Int = maxResponseBytes / Self.minRecordBytes
        guard kind != .srv else {
            return servers(groups.map { catalog.targets.sample($0, limit: limit) })
        }
        // One address of another family is enough to hide the host names.
        let limits: [(InstanceCatalog.Selection.Kind, Int)] = [
            (.ipv4, kind == .a || kind == .any ? limit : 1),
            (.ipv6, kind == .aaaa || kind == .any ? limit : 1), (.hostNames, limit),
        ]
        var hosts: [String] = []
        for var group in groups {
            for (family, limit) in limits {
                group.kind = family
                hosts += catalog.targets.sample(group, limit: limit).map(\.host)
            }
            // The preferred instances may lack an address of the requested family.
            let response: DNSResponse = resolve(hosts: hosts, kind)
            if !response.records.isEmpty { return response }
        }
        return DNSResponse()
    }

    /// SRV clients fall back to the next priority by themselves (RFC 2782). Preferred instances come
    /// first, so that a truncated response keeps them.
    private func servers(_ groups: [[InstanceCatalog.Target]]) -> DNSResponse {
        let ranked: [(UInt16, InstanceCatalog.Target)] = groups.enumerated().flatMap {
            rank, group in
            group.shuffled().map { (UInt16(rank + 1), $0) }
        }
        var records: [DNSRecord] = []
        var additions: [DNSRecord] = []
        for (priority, instance) in ranked {
            let address: [UInt8]? = IPAddress(instance.host)?.bytes
            let addressName: [String]? = address.map { [DNSName.hex($0), "addr"] + domain }
            guard let target = addressName ?? DNSName.labels(instance.host) else { continue }
            let server: DNSRecord.Content = .server(
                priority: priority, weight: instance.weight, port: instance.port, target: target)
            records.append(DNSRecord(server, seconds: seconds))
            if let address {
                additions.append(DNSRecord(.address(address), seconds: seconds, labels: target))
            }
        }
        return DNSResponse(records: records, additionalRecords: additions)
    }

    // MARK: - Nodes and reverse names

    private func node(
        _ name: String, _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse? {
        if name == machine.node.lowercased() { return resolve(hosts: [machine.address], kind) }
        let nodes: [String] = catalog.names[.spellings(node: name.exact)]
        let recorded: [String] = nodes.compactMap { catalog.records[$0.exact]?.address }
            .filter { !$0.isEmpty }
        guard recorded.isEmpty else { return resolve(hosts: recorded, kind) }
        let instances: [ServiceInstance] = nodes.flatMap(catalog.instances).filter {
            !$0.node.isEmpty
        }
        guard instances.isEmpty else {
            // Other clients do not record the node's address.
            let addresses: [String] = instances.map(\.nodeAddress).filter { !$0.isEmpty }
            return resolve(hosts: addresses.isEmpty ? instances.map(\.host) : addresses, kind)
        }
        let isParent: Bool =
            machine.node.lowercased().hasSuffix("." + name)
            || catalog.names.contains(.nodesBelow(name.exact))
        return isParent ? DNSResponse() : nil
    }

    /// As in Consul, an address points to its node, or else to its services in any state.
    private func reverse(
        _ address: [UInt8], _ kind: DNSRequest.Kind?, _ catalog: InstanceCatalog
    ) -> DNSResponse {
        var names: [String] = catalog.names[.nodesAt(address)].map { $0 + ".node" }
        if IPAddress(machine.address)?.bytes == address { names.append(machine.node + ".node") }
        if names.isEmpty {
            names = catalog.names[.servicesAt(address)].filter { !$0.contains(".") }
                .map { $0 + ".service" }
        }
        let suffix: String = ([""] + [machine.datacenter] + domain).joined(separator: ".")
        let records: [DNSRecord] = Set(names).sorted().compactMap { DNSName.labels($0 + suffix) }
            .map { DNSRecord(.pointer($0), seconds: seconds) }
        // The agent is not authoritative for other addresses.
        guard !records.isEmpty else { return DNSResponse(.refused) }
        return DNSResponse(records: kind == .ptr || kind == .any ? records : [])
    }
}
