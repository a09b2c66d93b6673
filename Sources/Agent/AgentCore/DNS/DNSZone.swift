import IPAddresses
import KVDiscovery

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
    private static let anyTag: [String] = ["tcp", "udp"]
    private static let branches: [String] = ["service", "node", "addr"]

    private let domain: [String]
    /// The TTL of records.
    private let seconds: UInt32
    /// The agent's own node, which is the zone's name server and names the datacenter.
    package var machine: ServiceDefinition.Machine = .init(node: "", address: "")
    /// The node records in the store, by name.
    var nodes: [String: NodeRecord] = [:]

    /// A zone, by default `consul`.
    package init(domain: String = "consul", seconds: UInt32 = 0) {
        self.domain = domain.lowercased().split(separator: ".").map(String.init)
        self.seconds = seconds
    }

    /// The zone's response to a question. Aliases are not followed.
    package func resolve(_ question: DNSRequest, _ directory: ServiceDirectory) -> DNSResponse {
        resolve(question.labels, question.kind, directory)
    }

    func resolve(
        _ name: [String], _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse {
        if let address = DNSName.address(ofReverse: name) {
            return reverse(address, kind, directory)
        }
        guard name.suffix(domain.count) == domain[...] else { return DNSResponse(.refused) }
        let found: DNSResponse? = lookUp(name.dropLast(domain.count), kind, directory)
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
        _ name: [String], _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse? {
        if name.isEmpty { return apex(kind) }
        if name == ["ns"] { return resolve(hosts: [machine.address], kind) }
        let labels: [String] = withoutDatacenter(name)
        guard let branch = labels.last, name != ["dc"] else { return DNSResponse() }
        let rest: [String] = labels.dropLast()
        if rest.isEmpty, Self.branches.contains(branch) { return DNSResponse() }
        switch branch {
        case "service":
            return underscoreService(rest, kind, directory) ?? plainService(rest, kind, directory)
        case "node": return node(rest.joined(separator: "."), kind, directory)
        case "addr":
            guard rest.count == 1, let address = DNSName.address(ofHex: rest[0]) else { return nil }
            let record: DNSRecord = DNSRecord(.address(address), seconds: seconds)
            return DNSResponse(records: kind == .any || kind == record.kind ? [record] : [])
        default: return underscoreService(labels, kind, directory)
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
        _ labels: [String], _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse? {
        guard let name = labels.last else { return nil }
        let tag: String = labels.dropLast().joined(separator: ".")
        let instances: [ServiceInstance] = directory.instances(matching: name)
            .filter(\.status.isInService)
        if let answer = resolve(instances.filter { tag.isEmpty || $0.hasTag(tag) }, kind) {
            return answer
        }
        let isParent: Bool = instances.contains {
            $0.tags.contains { $0.lowercased().hasSuffix("." + tag) }
        }
        return isParent ? DNSResponse() : nil
    }

    /// The form of RFC 2782. A name with dots has its underscore before the first label.
    private func underscoreService(
        _ labels: [String], _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse? {
        guard let last = labels.last, last.hasPrefix("_") else { return nil }
        let tag: String = String(last.dropFirst())
        let name: String = labels.dropLast().joined(separator: ".")
        func isSelected(_ instance: ServiceInstance) -> Bool {
            instance.status.isInService && (Self.anyTag.contains(tag) || instance.hasTag(tag))
        }
        if name.hasPrefix("_") {
            let instances: [ServiceInstance] = directory.instances(
                matching: String(name.dropFirst()))
            return resolve(instances.filter(isSelected), kind)
        }
        // A service whose own name begins with an underscore takes precedence.
        guard !name.isEmpty || directory.instances(matching: last).isEmpty else { return nil }
        let children: [ServiceInstance] = directory.filter { instance in
            (name.isEmpty || instance.service.lowercased().hasSuffix("." + name))
                && isSelected(instance)
        }
        return children.isEmpty ? nil : DNSResponse()
    }

    private func resolve(_ instances: [ServiceInstance], _ kind: DNSRequest.Kind?) -> DNSResponse? {
        guard !instances.isEmpty else { return nil }
        let preference: ZonePreference? = machine.prefersZone ? machine.zone : nil
        let preferred: [ServiceInstance] = preference?.select(from: instances) ?? instances
        guard kind == .srv else {
            let local: DNSResponse = resolve(hosts: preferred.map(\.host), kind)
            // The preferred instances may lack an address of the requested family.
            return local.records.isEmpty ? resolve(hosts: instances.map(\.host), kind) : local
        }
        // SRV clients fall back to the next priority by themselves (RFC 2782). Preferred instances
        // come first, so that a truncated response keeps them.
        let others: [ServiceInstance] =
            preferred.count == instances.count
            ? [] : instances.filter { preference?.prefers($0) == false }
        let ranked: [(priority: UInt16, instance: ServiceInstance)] =
            preferred.shuffled().map { (1, $0) } + others.shuffled().map { (2, $0) }
        var records: [DNSRecord] = []
        var additions: [DNSRecord] = []
        for (priority, instance) in ranked {
            let address: [UInt8]? = IPAddress(instance.host)?.bytes
            let addressName: [String]? = address.map { [DNSName.hex($0), "addr"] + domain }
            guard let target = addressName ?? DNSName.labels(instance.host) else { continue }
            let server: DNSRecord.Content = .server(
                priority: priority, weight: UInt16(clamping: instance.currentWeight),
                port: UInt16(clamping: instance.port), target: target)
            records.append(DNSRecord(server, seconds: seconds))
            if let address {
                additions.append(DNSRecord(.address(address), seconds: seconds, labels: target))
            }
        }
        return DNSResponse(records: records, additionalRecords: additions)
    }

    // MARK: - Nodes and reverse names

    private func node(
        _ name: String, _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse? {
        if name == machine.node.lowercased() { return resolve(hosts: [machine.address], kind) }
        let recorded: [String] = nodes.filter { $0.key.lowercased() == name }.map(\.value.address)
            .filter { !$0.isEmpty }
        guard recorded.isEmpty else { return resolve(hosts: recorded, kind) }
        let instances: [ServiceInstance] = directory.filter { $0.node.lowercased() == name }
        guard instances.isEmpty else {
            // Earlier releases and other clients do not record the node's address.
            let addresses: [String] = instances.map(\.nodeAddress).filter { !$0.isEmpty }
            return resolve(hosts: addresses.isEmpty ? instances.map(\.host) : addresses, kind)
        }
        func isBelow(_ node: String) -> Bool { node.lowercased().hasSuffix("." + name) }
        let isParent: Bool =
            isBelow(machine.node) || nodes.keys.contains(where: isBelow)
            || !directory.filter { isBelow($0.node) }.isEmpty
        return isParent ? DNSResponse() : nil
    }

    /// As in Consul, an address points to its node, or else to its services in any state.
    private func reverse(
        _ address: [UInt8], _ kind: DNSRequest.Kind?, _ directory: ServiceDirectory
    ) -> DNSResponse {
        // Most instances share their node's address, so each string is parsed only once.
        var matches: [String: Bool] = [:]
        func isMatch(_ host: String) -> Bool {
            if let known = matches[host] { return known }
            let isEqual: Bool = IPAddress(host)?.bytes == address
            matches[host] = isEqual
            return isEqual
        }
        var names: [String] = directory.filter { !$0.node.isEmpty && isMatch($0.nodeAddress) }
            .map { $0.node + ".node" }
        names += nodes.filter { isMatch($0.value.address) }.map { $0.key + ".node" }
        if isMatch(machine.address) { names.append(machine.node + ".node") }
        if names.isEmpty {
            names = directory.filter { !$0.service.contains(".") && isMatch($0.host) }
                .map { $0.service + ".service" }
        }
        let suffix: String = ([""] + [machine.datacenter] + domain).joined(separator: ".")
        let records: [DNSRecord] = Set(names).sorted().compactMap { DNSName.labels($0 + suffix) }
            .map { DNSRecord(.pointer($0), seconds: seconds) }
        // The agent is not authoritative for other addresses.
        guard !records.isEmpty else { return DNSResponse(.refused) }
        return DNSResponse(records: kind == .ptr || kind == .any ? records : [])
    }
}

extension ServiceInstance {
    /// - Parameter tag: in lower case.
    fileprivate func hasTag(_ tag: String) -> Bool { tags.contains { $0.lowercased() == tag } }
}
