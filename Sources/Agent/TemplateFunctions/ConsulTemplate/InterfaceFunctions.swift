import MartletGoTemplate
import MartletIPAddresses

/// `sockaddr`, whose argument is a nested template over this machine's interface addresses.
struct InterfaceFunctions {
    let data: any TemplateData

    private static let typeName = "sockaddr.IfAddr"
    private static let listType = ValueType.list(.object(typeName))

    var table: FunctionTable {
        [
            "sockaddr": Function(others: .text) { call in
                let addresses = try data.interfaces().get("the addresses of this machine")
                let pipeline = call.arguments.indices.map(call.string).joined(separator: " ")
                let functions = Self.functions(addresses)
                let template = try Template(
                    Array("{{ \(pipeline) }}".utf8), name: "sockaddr", missingKey: .failure,
                    functions: Set(functions.keys))
                switch try template.render(functions: functions, meter: call.meter) {
                case .complete(let text): return .text(text)
                case .waiting: preconditionFailure("sockaddr functions never wait for data")
                }
            }
        ]
    }

    private static func value(_ addresses: [InterfaceAddress]) -> Value {
        .list(
            List(
                addresses.map { .object(Record(typeName, [], origin: $0)) }, of: .object(typeName)))
    }

    private static func addresses(_ value: Value) -> [InterfaceAddress] {
        value.elements.compactMap { $0.record(typeName)?.origin as? InterfaceAddress }
    }

    // MARK: - Filtering

    private static func isReachable(_ address: InterfaceAddress) -> Bool {
        IPAddress(strict: address.address).map { !$0.isIn(IPAddress.unreachable) } ?? false
    }

    private static func isPrivate(_ address: InterfaceAddress) -> Bool {
        IPAddress(strict: address.address)?.isIn(IPAddress.rfcNetworks["6890"] ?? []) ?? false
    }

    /// A predicate on one property of an address.
    private static func test(
        _ property: String, _ wanted: String, _ meter: Meter
    ) throws(Failure) -> (InterfaceAddress) throws(Failure) -> Bool {
        let choices = wanted.lowercased().split(separator: "|").map(String.init)
        switch property.lowercased() {
        case "name", "address":
            let expression = try MeteredExpression(Array(wanted.utf8), meter)
            return { address throws(Failure) in
                let text = property.lowercased() == "name" ? address.interface : address.address
                return try expression.matches(Array(text.utf8))
            }
        case "type":
            return { address in
                let isIPv6 = address.address.contains(":")
                return choices.contains("ip") || choices.contains(isIPv6 ? "ipv6" : "ipv4")
            }
        case "flag", "flags":
            return { address in
                choices.contains {
                    $0 == "forwardable" ? isReachable(address) : address.flags.contains($0)
                }
            }
        case "network":
            return { address in IPAddress(strict: address.address)?.isIn(choices) ?? false }
        case "size":
            return { address in choices.contains { $0 == "/\(address.prefixLength)" } }
        case "rfc", "rfcs":
            guard choices.allSatisfy({ IPAddress.rfcNetworks[$0] != nil }) else {
                let known = IPAddress.rfcNetworks.keys.sorted().joined(separator: ", ")
                throw Failure(
                    "only the RFCs \(public: known) are supported; filter by network instead")
            }
            return { address in
                IPAddress(strict: address.address)?.isIn(
                    choices.flatMap { IPAddress.rfcNetworks[$0] ?? [] })
                    ?? false
            }
        default:
            throw Failure(
                "addresses can be filtered by name, address, type, flags, network, size or rfc, not by "
                    + "\(property)")
        }
    }

    private static func filter(keeps: Bool) -> Function {
        Function(.text, .text, listType) { call in
            let test = try test(call.string(0), call.string(1), call.meter)
            return value(try addresses(call.arguments[2]).filter { try test($0) == keeps })
        }
    }

    // MARK: - Sorting

    /// The sort key of an address.
    private static func rank(
        _ address: InterfaceAddress, by property: String
    ) throws(Failure) -> [UInt8] {
        switch property {
        case "address": return IPAddress(strict: address.address)?.bytes ?? []
        case "name": return Array(address.interface.utf8)
        case "default": return [address.hasDefaultRoute ? 0 : 1]
        case "private": return [isPrivate(address) ? 0 : 1]
        case "size": return [UInt8(clamping: address.prefixLength)]
        case "type": return [address.address.contains(":") ? 1 : 0]
        default:
            throw Failure(
                "addresses can be sorted by address, name, default, private, size or type, not by "
                    + "\(property)")
        }
    }

    private static func sorted(
        _ addresses: [InterfaceAddress], by order: String
    ) throws(Failure) -> [InterfaceAddress] {
        var sorted = addresses
        // The sort is stable, so apply the least significant key first.
        for clause in order.lowercased().split(separator: ",").reversed() {
            let name = clause.filter { $0 != " " }
            let property = String(name.drop { $0 == "+" || $0 == "-" })
            var ranked: [(rank: [UInt8], address: InterfaceAddress)] = []
            for address in sorted { ranked.append((try rank(address, by: property), address)) }
            ranked.sort { left, right in
                name.hasPrefix("-")
                    ? right.rank.lexicographicallyPrecedes(left.rank)
                    : left.rank.lexicographicallyPrecedes(right.rank)
            }
            sorted = ranked.map(\.address)
        }
        return sorted
    }

    // MARK: - Attributes

    private static func attribute(
        _ name: String, of address: InterfaceAddress
    ) throws(Failure) -> String {
        switch name.lowercased() {
        case "name": return address.interface
        case "address", "host": return address.address
        case "type": return address.address.contains(":") ? "IPv6" : "IPv4"
        case "flags": return address.flags.sorted().joined(separator: "|")
        case "mask_bits": return String(address.prefixLength)
        case "string": return "\(address.address)/\(address.prefixLength)"
        default:
            throw Failure(
                "unknown attribute \(name); use name, address, type, flags, mask_bits or string")
        }
    }

    private static func functions(_ all: [InterfaceAddress]) -> FunctionTable {
        func source(_ addresses: [InterfaceAddress]) -> Function {
            Function { _ in value(addresses) }
        }
        func text(_ addresses: [InterfaceAddress]) -> Value {
            .string(addresses.map(\.address).joined(separator: " "))
        }
        /// The forwardable addresses, starting with those on the default route's interface.
        func reachable(isPrivate: Bool) throws(Failure) -> [InterfaceAddress] {
            try sorted(
                all.filter {
                    isReachable($0) && $0.flags.contains("up") && Self.isPrivate($0) == isPrivate
                }, by: "default,type,size")
        }
        return [
            "GetAllInterfaces": source(all),
            "GetDefaultInterfaces": source(all.filter(\.hasDefaultRoute)),
            "GetPrivateInterfaces": Function { _ in value(try reachable(isPrivate: true)) },
            "GetPublicInterfaces": Function { _ in value(try reachable(isPrivate: false)) },
            "GetPrivateIP": Function { _ in text(Array(try reachable(isPrivate: true).prefix(1))) },
            "GetPublicIP": Function { _ in text(Array(try reachable(isPrivate: false).prefix(1))) },
            "GetPrivateIPs": Function { _ in
                text(try sorted(all.filter { isReachable($0) && isPrivate($0) }, by: "type,size"))
            },
            "GetPublicIPs": Function { _ in
                text(try sorted(all.filter { isReachable($0) && !isPrivate($0) }, by: "type,size"))
            },
            "GetInterfaceIP": Function(.text) { call in
                let test = try test("name", call.string(0), call.meter)
                let found = try all.filter { try test($0) && isReachable($0) }
                return text(Array(try sorted(found, by: "type,size").prefix(1)))
            },
            "GetInterfaceIPs": Function(.text) { call in
                let test = try test("name", call.string(0), call.meter)
                return text(try sorted(try all.filter { try test($0) }, by: "type,size"))
            },
            "include": filter(keeps: true),
            "exclude": filter(keeps: false),
            "sort": Function(.text, listType) { call in
                value(try sorted(addresses(call.arguments[1]), by: call.string(0)))
            },
            "limit": Function(.int, listType) { call in
                value(Array(addresses(call.arguments[1]).prefix(Int(max(0, call.integer(0))))))
            },
            "offset": Function(.int, listType) { call in
                value(Array(addresses(call.arguments[1]).dropFirst(Int(max(0, call.integer(0))))))
            },
            "unique": Function(.text, listType) { call in
                var seen: Set<String> = []
                return value(
                    try addresses(call.arguments[1]).filter {
                        seen.insert(try attribute(call.string(0), of: $0)).inserted
                    })
            },
            "attr": Function(.text, listType) { call in
                let first = addresses(call.arguments[1]).first
                return .string(try first.map { try attribute(call.string(0), of: $0) } ?? "")
            },
            "join": Function(.text, .text, listType) { call in
                let names = try addresses(call.arguments[2]).map {
                    try attribute(call.string(0), of: $0)
                }
                return .string(names.joined(separator: call.string(1)))
            },
        ]
    }
}
