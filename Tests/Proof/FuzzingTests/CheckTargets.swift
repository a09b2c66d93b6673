import MartletFuzzing
import NIOCore

@testable import MartletAgentCore

/// Fuzzes service and health check definitions, up to the request that a probe would send. Nothing
/// is sent.
struct CheckTarget: FuzzTarget {
    enum Source: String {
        case request = "registration"
        case file = "check-definition"
    }

    /// Edge-case values that replace a whole JSON or YAML string.
    private static let values: [String] = [
        "", "0", "-1", "65536", "99999999999999999999", "2562047h", "1e999s", ":80", "[::1]:65535",
        "http://[]", "http://:", "https://u:p@h:/?t=1#f", "http://[fe80::1%25lo]:80", "//h:70000",
    ]

    let source: Source
    var name: String { source.rawValue }
    let summary = "services and checks: an error, or probes that the network libraries accept"
    let tokens: [[UInt8]] = [
        ":", "0", "99999", "@", "/", "../", "?", "#", "%", "%00", "%3a", "[", "]", " ", "-", "é",
        "\u{301}", #"\r\n"#, #"\u0000"#, #"\t"#, #"\\"#, #"\""#, #"\ud800"#,
    ].map { Array($0.utf8) }

    func seeds() -> [[UInt8]] {
        let checks = [
            #""HTTP":"http://u:p@127.0.0.1:8080/a?b=c","Method":"POST","Header":{"X-A":["1"]},"Body":"../b""#,
            #""HTTP":"https://[::1]:8443","TLSServerName":"a.test","Timeout":"1s","Body":"//h:1/""#,
            #""TCP":"localhost:8080","DeregisterCriticalServiceAfter":"1m""#,
            #""GRPC":"127.0.0.1:8080/a","FailuresBeforeCritical":"3""#,
            #""UDP":":8080""#, #""H2PING":"[::1]:8080""#,
        ].map { #"\#($0),"Interval":"10s""# }
        let services = checks.map {
            #"{"Name":"web","ID":"w 1","Port":"80","Meta":{"a":"b"},"Check":{\#($0)}}"#
        }
        let single = checks.map { #"{"ID":"c","ServiceID":"web",\#($0)}"# }
        return (services + single).map { Array($0.utf8) }
    }

    /// Mostly edits inside one string, because broken syntax never reaches the values.
    func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        if mutator.once(in: 10) { return mutator.damage(input) }
        let seeds = seeds()
        let input = mutator.once(in: 2) ? seeds[mutator.below(seeds.count)] : input
        let quote = UInt8(ascii: "\"")
        var parts = input.split(separator: quote, omittingEmptySubsequences: false).map(Array.init)
        guard parts.count > 2 else { return mutator.damage(input) }
        let index = 1 + 2 * mutator.below(parts.count / 2)
        if mutator.once(in: 4) {
            parts[index] = Array(Self.values[mutator.below(Self.values.count)].utf8)
        } else {
            let token = tokens[mutator.below(tokens.count)]
            parts[index].insert(contentsOf: token, at: mutator.below(parts[index].count + 1))
        }
        return Array(parts.joined(separator: [quote]))
    }

    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        let (checks, errors) = source == .file ? Self.file(input) : try Self.request(input)
        for error in errors { trace.note(String(error.filter(\.isLetter).suffix(8))) }
        for check in checks {
            trace.note(check.probe.kind)
            try Self.check(check.probe)
        }
        return Behaviour(isAccepted: !checks.isEmpty, trace)
    }

    private static func file(_ input: [UInt8]) -> ([CheckDefinition], [String]) {
        let content = ServiceFile(input, name: "a.json", node: "n").unresolvedContent
        return (
            content.items.flatMap(\.checks) + content.fragments.map(\.check),
            content.errors.map(\.cause)
        )
    }

    /// Sends the body to both registration routes, and restarts from what they save.
    private static func request(
        _ input: [UInt8]
    ) throws(PropertyViolation) -> ([CheckDefinition], [String]) {
        var registrations = Registrations()
        var checks: [Registrations.Check] = []
        var errors: [String] = []
        do throws(ConsulError) {
            let (service, own) = try RegistrationBody.service(input, node: "n")
            try registrations.register(service, checks: own, replacesChecks: true)
            checks = own
        } catch { errors.append(error.message) }
        do throws(ConsulError) {
            let check = try RegistrationBody.check(input)
            try registrations.register(check)
            checks.append(check)
        } catch { errors.append(error.message) }
        try checkRestart(registrations)
        return (checks.map(\.definition), errors)
    }

    static func checkRestart(_ registrations: Registrations) throws(PropertyViolation) {
        var restored = Registrations()
        for record in registrations.records {
            try require(
                (try? restored.restore(record, node: "n")) != nil, "a saved record is valid")
        }
        try require(
            restored.merged(with: [], nodeChecks: [])
                == registrations.merged(with: [], nodeChecks: []), "a restart changes nothing")
    }

    static func check(_ probe: CheckDefinition.Probe) throws(PropertyViolation) {
        switch probe {
        case .http(let definition, _):
            guard var request = try? ProbeRequest(definition) else {
                throw PropertyViolation("an accepted request can be sent")
            }
            try check(request)
            // The body stands in for a server's Location header.
            if (try? request.follow(definition.body, status: 307)) == true {
                try check(request)
            }
        case .tcp(let host, let port, _), .grpc(let host, let port, _, _),
            .udp(let host, let port), .h2ping(let host, let port, _):
            try check(host: host, port: port)
        case .command, .report, .unusable: break
        }
    }

    private static func check(_ request: ProbeRequest) throws(PropertyViolation) {
        try check(host: request.url.host, port: request.url.port)
        let head = request.http.head
        try check(
            words: [head.method.rawValue, head.uri] + head.headers.map(\.name),
            values: head.headers.map(\.value))
    }

    static func check(words: [String], values: [String]) throws(PropertyViolation) {
        let isVisible = { (byte: UInt8) in byte > 0x20 && byte < 0x7f }
        let isBreak = { (byte: UInt8) in byte == 0 || byte == 0x0a || byte == 0x0d }
        try require(
            words.allSatisfy { !$0.isEmpty && $0.utf8.allSatisfy(isVisible) }
                && !values.joined().utf8.contains(where: isBreak),
            "a definition adds no lines or words to a request")
    }

    private static func check(host: String, port: Int) throws(PropertyViolation) {
        try require(
            !host.isEmpty && !host.utf8.contains(0) && (0...65_535).contains(port),
            "the address is valid")
        _ = try? SocketAddress(ipAddress: host, port: port)
    }
}
