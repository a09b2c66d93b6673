import MartletGoTemplate

/// confd's functions for the environment, files and network.
struct ConfdSystemFunctions {
    let data: any TemplateData

    private func addresses(_ host: String, _ isWanted: (String) -> Bool) throws -> Value {
        let addresses = try data.addresses(of: host).get("the addresses of \(host)")
        return .texts(addresses.filter(isWanted).sorted().map { Array($0.utf8) })
    }

    private func interfaceAddress(_ name: String, isIPv6: Bool) throws -> Value {
        let addresses = try data.interfaces().get("the addresses of this machine")
        let first = addresses.first { $0.interface == name && $0.address.contains(":") == isIPv6 }
        return .string(first?.address ?? "")
    }

    private func servers(_ call: Function.Call) throws -> Value {
        let service = call.string(0)
        let transport = call.string(1)
        let domain = call.string(2)
        let name =
            service.isEmpty && transport.isEmpty ? domain : "_\(service)._\(transport).\(domain)"
        let type = "*net.SRV"
        let records = try data.servers(of: name).get("the SRV records of \(name)")
            .map { server in
                (
                    order: "\(server.target)\(server.port)\(server.priority)\(server.weight)",
                    value: Value.object(
                        Record(
                            type,
                            [
                                ("Target", .string(server.target)),
                                ("Port", .unsigned(UInt64(server.port), as: .uint)),
                                ("Priority", .unsigned(UInt64(server.priority), as: .uint)),
                                ("Weight", .unsigned(UInt64(server.weight), as: .uint)),
                            ]))
                )
            }
        return .list(
            List(records.sorted { $0.order < $1.order }.map(\.value), of: .object(type)))
    }

    var table: FunctionTable {
        [
            "getenv": Function(.text, others: .text) { call in
                let value = data.environment(call.string(0)) ?? []
                return .text(value.isEmpty && call.arguments.count > 1 ? call.text(1) : value)
            },
            "datetime": Function { _ in .object(TimeValue(data.now)) },
            "hostname": Function { _ in .string(data.ownNode) },
            "fileExists": Function(.text) { call in
                .bool(try data.exists(call.string(0)).get("the file \(call.string(0))"))
            },
            "lookupIP": Function(.text) { try addresses($0.string(0)) { _ in true } },
            "lookupIPV4": Function(.text) { try addresses($0.string(0)) { $0.contains(".") } },
            "lookupIPV6": Function(.text) { try addresses($0.string(0)) { $0.contains(":") } },
            "lookupIfaceIPV4": Function(.text) {
                try interfaceAddress($0.string(0), isIPv6: false)
            },
            "lookupIfaceIPV6": Function(.text) { try interfaceAddress($0.string(0), isIPv6: true) },
            "lookupSRV": Function(.text, .text, .text, body: servers),
        ]
    }
}
