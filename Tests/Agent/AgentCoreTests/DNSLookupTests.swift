import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("DNS lookups across the zone and the stored records") struct DNSLookupTests {
    private static func instance(
        _ service: String, _ host: String, node: String = "", nodeAddress: String = "",
        tags: [String] = []
    ) -> ServiceInstance {
        var instance: ServiceInstance = .init(service: service, id: host, host: host, port: 80)
        (instance.node, instance.nodeAddress, instance.tags) = (node, nodeAddress, tags)
        return instance
    }

    private static let catalog: InstanceCatalog = InstanceCatalog([
        instance("Web", "10.0.0.2", node: "N2.rack", nodeAddress: "10.1.0.2", tags: ["a.b"]),
        instance("old", "10.0.0.3", node: "n3"), instance("v6", "2001:db8::1"),
        instance("x.y", "10.0.0.4"), instance("_odd", "10.0.0.5"),
        instance("db", "a.example.test"), instance("db", "b.example.test"),
        instance("mix", "a.example.test"), instance("mix", "10.0.0.6"),
        instance("alias", "www.shop.test"), instance("dangling", "none.service.consul"),
        instance("loop", "loop.service.consul"),
        instance("long", String(repeating: "x", count: 64) + ".test"),
    ])

    private static let stored: [String: String] = [
        "test/shop/web/1": #"{"Host":"10.2.0.1","text":null}"#,
        "test/shop/www": #"{"host":"Web.shop.test.","text":"owner"}"#,
        "test/shop/api": #"{"host":"web.service.consul"}"#,
        "test/shop/mail": #"{"host":"web.shop.test","mail":true}"#,
        "test/shop/two/1": #"{"host":"a.example.test"}"#,
        "test/shop/two/2": #"{"host":"b.example.test"}"#,
        "test/self/www": #"{"host":"self.test"}"#,
        "arpa/in-addr/10/2/0/1": #"{"host":"web.shop.test"}"#,
    ]

    private func ask(
        _ name: String, _ kind: DNSRequest.Kind, datacenter: String = "eu", isComplete: Bool = true
    ) throws -> DNSResponse {
        var zone: DNSZone = DNSZone()
        zone.machine = .init(node: "n1", address: "10.1.0.1")
        zone.machine.datacenter = datacenter
        var catalog: InstanceCatalog = Self.catalog
        catalog.setRecord(NodeRecord(address: "10.1.0.4"), ofNode: "Idle.row")
        var records: StoredRecords = StoredRecords()
        for (key, value) in Self.stored { records.set("/skydns/" + key, Array(value.utf8)) }
        return DNSLookup(
            zone: zone, catalog: catalog, records: records, isComplete: isComplete
        ).resolve(try DNSRequest(DNSQuery.message(name, kind)))
    }

    /// The response code unless it is NOERROR, then the sections, separated by bars.
    private func summary(_ response: DNSResponse) -> String {
        func text(_ record: DNSRecord) -> String {
            let data: String =
                switch record.content {
                case .address(let bytes): bytes.map { "\($0)" }.joined(separator: ".")
                case .alias(let name), .nameServer(let name), .pointer(let name),
                    .server(_, _, _, let name), .mail(_, let name):
                    name.joined(separator: ".")
                case .text(let texts): texts.joined()
                case .authority: ""
                }
            return [
                record.labels?.joined(separator: ".") ?? "", "\(record.kind)".uppercased(), data,
            ]
            .filter { !$0.isEmpty }.joined(separator: " ")
        }
        let sections: [String] = [response.records, response.authority, response.additionalRecords]
            .map { $0.map(text).joined(separator: ", ") }
        return ([response.code == .ok ? "" : "\(response.code)"] + sections).filter { !$0.isEmpty }
            .joined(separator: " | ")
    }

    private func check(
        _ cases: [(String, DNSRequest.Kind, String)], isComplete: Bool = true
    ) throws {
        for (name, kind, expected) in cases {
            let response: DNSResponse = try ask(name, kind, isComplete: isComplete)
            #expect(summary(response) == expected, "\(name) \(kind)")
        }
    }

    @Test("the apex has SOA and NS, and the name server has an address")
    func apex() throws {
        try check([
            ("consul", .soa, "SOA"), ("consul", .ns, "NS ns.consul | ns.consul A 10.1.0.1"),
            ("ns.consul", .a, "A 10.1.0.1"), ("consul", .a, "consul SOA"),
            ("web.service.consul", .soa, "consul SOA"), ("web.service.consul", .ns, "consul SOA"),
        ])
    }

    @Test(
        "a parent of existing names gets NOERROR without records",
        arguments: [
            "service", "node", "addr", "eu", "dc", "eu.dc", "service.eu", "node.eu.dc", "_tcp",
            "_tcp.service", "b.web.service", "y._tcp.service", "rack.node", "row.node",
        ])
    func emptyNonTerminal(name: String) throws {
        try check([(name + ".consul", .a, "consul SOA")])
    }

    @Test(
        "an unknown name gets NXDOMAIN",
        arguments: [
            "x", "none.service", "a.web.service", "_v9.service", "z._tcp.service", "n9.node",
            "web.service.dc1", "web.service.dc1.dc", "zz.addr", "+1000002.addr", "_none._tcp",
        ])
    func noSuchName(name: String) throws {
        try check([(name + ".consul", .a, "noSuchName | consul SOA")])
    }

    @Test("services are found in any case, with or without the datacenter")
    func services() throws {
        for name in ["wEB.service", "web.service.EU", "a.b.web.service.eu.dc", "_web._tcp.eu"] {
            try check([(name + ".consul", .a, "A 10.0.0.2")])
        }
        try check([
            ("_odd.service.consul", .a, "A 10.0.0.5"), ("_x.y._tcp.consul", .a, "A 10.0.0.4"),
        ])
        for name in ["web.service.consul", "web.service.service.consul"] {
            #expect(summary(try ask(name, .a, datacenter: "service")) == "A 10.0.0.2")
        }
    }

    @Test("a node has its own address, or that of its instances if none is recorded")
    func nodes() throws {
        try check([
            ("n1.node.consul", .a, "A 10.1.0.1"), ("n2.rack.node.eu.consul", .a, "A 10.1.0.2"),
            ("idle.row.node.consul", .a, "A 10.1.0.4"),
            ("n3.node.consul", .a, "A 10.0.0.3"), ("n1.node.consul", .aaaa, "consul SOA"),
        ])
    }

    @Test("reverse names point to nodes, services and stored hosts")
    func reverse() throws {
        let v6: String = "1." + String(repeating: "0.", count: 23) + "8.b.d.0.1.0.0.2.ip6.arpa"
        try check([
            ("1.0.1.10.in-addr.arpa", .ptr, "PTR n1.node.eu.consul"),
            ("4.0.1.10.in-addr.arpa", .ptr, "PTR idle.row.node.eu.consul"),
            ("2.0.1.10.in-addr.arpa", .ptr, "PTR n2.rack.node.eu.consul"),
            ("2.0.0.10.in-addr.arpa", .ptr, "PTR web.service.eu.consul"),
            (v6, .ptr, "PTR v6.service.eu.consul"), ("2.0.0.10.in-addr.arpa", .a, ""),
            ("1.0.2.10.in-addr.arpa", .ptr, "PTR web.shop.test"), ("1.0.2.10.in-addr.arpa", .a, ""),
            ("2.10.in-addr.arpa", .ptr, ""), ("9.9.9.10.in-addr.arpa", .ptr, "refused"),
        ])
    }

    @Test("a name has at most one CNAME, and none beside addresses")
    func oneAlias() throws {
        for name in ["db.service.consul", "two.shop.test"] {
            for kind: DNSRequest.Kind in [.a, .txt, .cname, .any] {
                #expect(try ask(name, kind).records.map(\.kind) == [.cname])
            }
            #expect(try ask(name, .srv).records.map(\.kind) == [.srv, .srv])
        }
        try check([
            ("mix.service.consul", .a, "A 10.0.0.6"), ("mix.service.consul", .aaaa, "consul SOA"),
            ("mix.service.consul", .cname, "consul SOA"), ("shop.test", .a, "A 10.2.0.1"),
            ("long.service.consul", .a, "consul SOA"), ("long.service.consul", .srv, "consul SOA"),
        ])
    }

    @Test("local aliases are followed, and local hosts come with their addresses")
    func chains() throws {
        try check([
            ("www.shop.test", .a, "CNAME web.shop.test, web.shop.test A 10.2.0.1"),
            ("www.shop.test", .cname, "CNAME web.shop.test"), ("www.shop.test", .txt, "TXT owner"),
            ("api.shop.test", .a, "CNAME web.service.consul, web.service.consul A 10.0.0.2"),
            ("api.shop.test", .aaaa, "CNAME web.service.consul | consul SOA"),
            (
                "alias.service.consul", .a,
                "CNAME www.shop.test, www.shop.test CNAME web.shop.test, web.shop.test A 10.2.0.1"
            ),
            ("dangling.service.consul", .a, "noSuchName | CNAME none.service.consul | consul SOA"),
            ("loop.service.consul", .a, "serverFailure"), ("www.self.test", .a, "CNAME self.test"),
            ("api.shop.test", .srv, "SRV web.service.consul | web.service.consul A 10.0.0.2"),
            ("mail.shop.test", .mx, "MX web.shop.test | web.shop.test A 10.2.0.1"),
        ])
    }

    @Test("only an unknown name gets SERVFAIL while the state is incomplete")
    func incomplete() throws {
        try check(
            [
                ("web.service.consul", .a, "A 10.0.0.2"), ("web.shop.test", .a, "A 10.2.0.1"),
                ("none.service.consul", .a, "serverFailure"),
                ("n9.node.consul", .a, "serverFailure"),
                ("web.service.consul", .aaaa, "consul SOA"),
                ("new.shop.test", .a, "serverFailure"),
                ("web.shop.test", .txt, ""),
                ("dangling.service.consul", .a, "serverFailure"),
            ], isComplete: false)
    }

    @Test("zone transfers are not implemented")
    func transfer() throws {
        try check([("consul", .axfr, "notImplemented"), ("consul", .ixfr, "notImplemented")])
    }
}
