import KVDiscovery

/// Resolves a query from the stored records and the zone together (RFC 1034, section 4.3.2).
struct DNSLookup {
    private static let maxAliases: Int = 8
    /// Clients query the addresses of further hosts themselves.
    private static let maxAdditionalLookups: Int = 256

    let zone: DNSZone
    let directory: ServiceDirectory
    let records: StoredRecords
    /// False if names or records may exist that are not known yet. No negative response is sent
    /// then.
    let isComplete: Bool

    func answer(_ question: DNSQuestion) -> DNSAnswer {
        guard question.optionsVersion == 0 else { return DNSAnswer(.unsupportedVersion) }
        guard question.isInternetClass else { return DNSAnswer(.refused) }
        guard question.kind != .axfr, question.kind != .ixfr else {
            return DNSAnswer(.notImplemented)
        }
        var answer: DNSAnswer = followAliases(from: question.labels, question.kind)
        answer.additions += addresses(ofHostsIn: answer)
        return answer
    }

    private func lookUp(_ name: [String], _ kind: DNSQuestion.Kind?) -> DNSAnswer {
        let stored: DNSAnswer? = records.answer(name, kind)
        if let stored, !stored.records.isEmpty { return stored }
        var answer: DNSAnswer = zone.answer(name, kind, directory)
        // The name exists, though without records of this type.
        if stored != nil { answer.code = .ok }
        return answer
    }

    /// Stub resolvers do not follow aliases, so the response has the chain as far as it is local.
    private func followAliases(from start: [String], _ kind: DNSQuestion.Kind?) -> DNSAnswer {
        var chain: [DNSRecord] = []
        var names: [[String]] = [start]
        while let name = names.last, chain.count <= Self.maxAliases {
            var answer: DNSAnswer = lookUp(name, kind)
            if answer.code == .refused, !chain.isEmpty { return DNSAnswer(records: chain) }
            guard isComplete || !answer.records.isEmpty else { break }
            if !chain.isEmpty {
                for index in answer.records.indices { answer.records[index].labels = name }
            }
            guard kind != .cname, kind != .any,
                case .alias(let target)? = answer.records.first?.content
            else {
                // The response code is that of the last name (RFC 6604, section 3).
                answer.records = chain + answer.records
                return answer
            }
            guard !names.contains(target) else { break }
            chain += answer.records
            names.append(target)
        }
        return DNSAnswer(.serverFailure)
    }

    /// The local addresses of the hosts that SRV, NS and MX records name, unless already present.
    private func addresses(ofHostsIn answer: DNSAnswer) -> [DNSRecord] {
        var seen: Set<[String]> = Set(answer.additions.compactMap(\.labels))
        let hosts: [[String]] = answer.records.compactMap { record in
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
