/// Resolves a query from the stored records and the zone together (RFC 1034, section 4.3.2).
struct DNSLookup {
    private static let maxAliases: Int = 8
    /// Clients query the addresses of further hosts themselves.
    private static let maxAdditionalLookups: Int = 256

    let zone: DNSZone
    let catalog: InstanceCatalog
    let records: StoredRecords
    /// False if names may exist that are not known yet. No name is denied then.
    let isComplete: Bool

    func resolve(_ question: DNSRequest) -> DNSResponse {
        guard question.ednsVersion == 0 else { return DNSResponse(.unsupportedVersion) }
        guard question.isInternetClass else { return DNSResponse(.refused) }
        guard question.kind != .axfr, question.kind != .ixfr else {
            return DNSResponse(.notImplemented)
        }
        var response: DNSResponse = followAliases(from: question.labels, question.kind)
        response.additionalRecords += addresses(ofHostsIn: response)
        return response
    }

    private func lookUp(_ name: [String], _ kind: DNSRequest.Kind?) -> DNSResponse {
        let stored: DNSResponse? = records.resolve(name, kind)
        if let stored, !stored.records.isEmpty { return stored }
        var response: DNSResponse = zone.resolve(name, kind, catalog)
        // The name exists, though without records of this type.
        if stored != nil { response.code = .ok }
        return response
    }

    /// Stub resolvers do not follow aliases, so the response has the chain as far as it is local.
    private func followAliases(from start: [String], _ kind: DNSRequest.Kind?) -> DNSResponse {
        var chain: [DNSRecord] = []
        var names: [[String]] = [start]
        while let name = names.last, chain.count <= Self.maxAliases {
            var response: DNSResponse = lookUp(name, kind)
            if response.code == .refused, !chain.isEmpty { return DNSResponse(records: chain) }
            // Resolvers ask for A and AAAA, and some fail if either query does.
            guard isComplete || response.code == .ok else { break }
            if !chain.isEmpty {
                for index in response.records.indices { response.records[index].labels = name }
            }
            guard kind != .cname, kind != .any,
                case .alias(let target)? = response.records.first?.content
            else {
                // The response code is that of the last name (RFC 6604, section 3).
                response.records = chain + response.records
                return response
            }
            guard !names.contains(target) else { break }
            chain += response.records
            names.append(target)
        }
        return DNSResponse(.serverFailure)
    }

    /// The local addresses of the hosts that SRV, NS and MX records name, unless already present.
    private func addresses(ofHostsIn response: DNSResponse) -> [DNSRecord] {
        var seen: Set<[String]> = Set(response.additionalRecords.compactMap(\.labels))
        let hosts: [[String]] = response.records.compactMap { record in
            switch record.content {
            case .server(_, _, _, let host), .nameServer(let host), .mail(_, let host):
                seen.insert(host).inserted ? host : nil
            case .address, .alias, .text, .authority, .pointer: nil
            }
        }
        return hosts.prefix(Self.maxAdditionalLookups).flatMap { host -> [DNSRecord] in
            lookUp(host, .any).records.filter { $0.kind == .a || $0.kind == .aaaa }
                .map { DNSRecord($0.content, seconds: $0.seconds, labels: host) }
        }
    }
}
