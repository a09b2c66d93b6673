import KVDiscovery
import MartletAgentCore
import MartletConfigDocuments
import MartletFuzzing
import MartletGoTemplate

/// Checks that an error names a line of the input.
func checkLine(_ line: Int?, in input: [UInt8]) throws(PropertyViolation) {
    let lineCount = String(decoding: input, as: UTF8.self).unicodeScalars.count {
        Character($0).isNewline
    }
    try require(
        (1...lineCount + 1).contains(line ?? 1), "an error names a line of the input",
        "line \(line ?? 0)")
}

/// The agent's HCL and TOML parsers, and the definition readers that use them.
struct DefinitionTarget: FuzzTarget {
    /// A labelled block or a dotted name doubles the levels that a parser counts.
    private static let maxDepth: Int = 300

    let name: String
    let summary =
        "definition files: an error with its line, or a bounded tree that comments do not change"
    let samples: [String]
    let tokens: [[UInt8]] = [
        "{", "}", "[", "]", "[[", "=", ",", ".", "\"", "'", "\"\"\"", "\\", "\\u00e9", "\\U", "\n",
        "\r\n", "#", "//", "/*", "*/", "<<EOF\n", "<<-EOF\n", "EOF", "${", "0x", "1e999", "true",
        "\u{feff}", "\u{301}", "check", "wait", "service_id",
    ].map { Array($0.utf8) }

    static let hcl = DefinitionTarget(
        name: "hcl",
        samples: [
            "service {\n  name = \"web\" // note\n  port = 80\n  checks = [{ tcp = \":80\" }]\n}\n",
            "check = { service_id = \"web\", ttl = \"1m\" }\n/* a */ a \"b\" { c = [1, true] }\n",
            "wait = \"1s:2s\"\ntemplate {\n  destination = \"${a}\\t\"\n  contents = <<-EOF\n  x\n  EOF\n}\n",
        ])

    static let toml = DefinitionTarget(
        name: "toml",
        samples: [
            "[template]\nsrc = \"a.tmpl\" # note\ndest = '/a'\nkeys = [\n  \"/a\",\n]\nuid = 1_000\n",
            "a.\"b c\" = true\n[[template]]\ndest = \"\\u00e9\"\ncontents = \"\"\"\nx\\\n  y\"\"\"\n",
        ])

    func seeds() -> [[UInt8]] { samples.map { Array($0.utf8) } }

    /// Mostly edits text, because random bytes rarely get past the UTF-8 check.
    func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        if mutator.once(in: 8) { return mutator.damage(input) }
        // Often start from a seed, because most kept inputs are invalid and further edits would
        // leave them invalid.
        let input = mutator.once(in: 2) ? seeds()[mutator.below(samples.count)] : input
        let other = mutator.other()
        let insertion =
            mutator.once(in: 2)
            ? tokens[mutator.below(tokens.count)]
            : Array(other.dropFirst(mutator.below(other.count + 1)).prefix(mutator.below(12)))
        let position = mutator.below(input.count + 1)
        return input.prefix(position) + insertion + input.dropFirst(position + mutator.below(3))
    }

    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        let path = "/nonexistent/a.\(name)"
        let faults =
            ServiceFile(input, name: path, node: "n").content.errors
            + TemplateFile(input, path: path).content.errors
        for fault in faults {
            try checkLine(fault.line, in: input)
            trace.note(String(fault.cause.filter(\.isLetter).suffix(8)))
        }
        guard let root = try? DocumentNode.definitions(input, name: path) else {
            return Behaviour(isAccepted: false, trace)
        }
        let outline = try Self.outline(root)
        // A byte order mark and JSON are recognized only at the start.
        if input.first != 0xef, input.first(where: { $0 > 0x20 }) != UInt8(ascii: "{") {
            let commented = try? DocumentNode.definitions(
                Array("# note\n".utf8) + input, name: path)
            try Self.compare(
                outline, commented.map { node throws(PropertyViolation) in try Self.outline(node) })
        }
        return Behaviour(isAccepted: true, trace)
    }

    /// The names and values of a tree, without line numbers.
    static func outline(_ node: DocumentNode, depth: Int = 0) throws(PropertyViolation) -> [String]
    {
        try require(depth <= maxDepth, "nesting is bounded")
        var parts: [String] = []
        switch node.content {
        case .null: break
        case .text(let text): parts = [text]
        case .list(let elements):
            for element in elements { parts += try outline(element, depth: depth + 1) }
        case .map(let members):
            for member in members {
                parts += try [member.name] + outline(member.value, depth: depth + 1)
            }
        }
        return ["("] + parts + [")"]
    }

    static func compare(_ plain: [String], _ commented: [String]?) throws(PropertyViolation) {
        try require(plain == commented, "a comment changes nothing")
    }
}

/// The parser and evaluator of Go templates.
struct TemplateTarget: FuzzTarget {
    private static let maxOutputBytes: Int = 10_000

    let name = "template"
    let summary = "Go templates: an error with its line, or output within the limits"
    let tokens: [[UInt8]] = [
        "{{", "}}", "{{- ", " -}}", "{{end}}", "{{else}}", "{{break}}", "(", ")", " | ", ":=", "$x",
        ".", "\"", "`", "'", "\\", "/*", "%*d", "%9999d", "range ", "index ", "slice ", "nil", "-",
        "9223372036854775807", "0x1p-2", "\n",
    ].map { Array($0.utf8) }

    func seeds() -> [[UInt8]] {
        [
            #"{{range $x := 3}}{{if eq $x 1}}{{continue}}{{else}}{{$x | printf "%03d"}}{{end}}{{end}}"#,
            "{{define \"t\"}}{{len .}}{{end}}\n{{- template \"t\" `a\nb` -}} {{/* note */}}",
            #"{{with $x := slice "héllo" 1}}{{print $x 1.5e3 'a' (and true nil) | js}}{{end}}"#,
        ].map { Array($0.utf8) }
    }

    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        var limits = RenderLimits()
        (limits.steps, limits.outputBytes, limits.textBytes) = (2_000, Self.maxOutputBytes, 10_000)
        let rendering: Template.Rendering
        do throws(TemplateError) {
            rendering = try Template(input, name: "t", functions: [])
                .render(functions: [:], meter: Meter(limits))
        } catch {
            try checkLine(error.line, in: input)
            trace.note("\(error.kind) \(error.redactedMessage.filter(\.isLetter).suffix(8))")
            return Behaviour(isAccepted: false, trace)
        }
        if case .complete(let output) = rendering { try Self.check(outputBytes: output.count) }
        return Behaviour(isAccepted: true, trace)
    }

    static func check(outputBytes: Int) throws(PropertyViolation) {
        try require(outputBytes <= maxOutputBytes, "output is bounded", "\(outputBytes) bytes")
    }
}

/// The parser of DNS queries, and the responses to what it accepts.
struct DNSQuestionTarget: FuzzTarget {
    private static let headerBytes: Int = 12
    private static let directory = InstanceCatalog(
        (1...30).map {
            ServiceInstance(service: "web", id: "\($0)", host: "10.0.0.\($0)", port: 80)
        })

    let name = "dns-question"
    let summary = "DNS queries: a typed error, or a response that fits and repeats the question"
    let tokens: [[UInt8]] =
        ["service", "node", "addr", "consul", "_tcp", "dc1", "arpa"].map(Self.label)
        + [[0xc0, 12], [0, 41], [0, 255], [63]]

    private static func label(_ text: some StringProtocol) -> [UInt8] {
        [UInt8(text.utf8.count)] + text.utf8
    }

    func seeds() -> [[UInt8]] {
        let options: [UInt8] = [0, 0, 41, 4, 0xd0, 0, 0, 0, 0, 0, 0]
        let queries: [(name: String, type: UInt8, hasOptions: Bool)] = [
            ("web.service.consul", 1, false), ("_web._tcp.service.consul", 33, true),
            ("1.0.0.10.in-addr.arpa", 12, true), ("consul", 6, false),
            ("0a000001.addr.dc1.consul", 255, false),
        ]
        return queries.map { query -> [UInt8] in
            var message: [UInt8] = [1, 2, 1, 0, 0, 1, 0, 0, 0, 0, 0, query.hasOptions ? 1 : 0]
            for text in query.name.split(separator: ".") { message += Self.label(text) }
            message += [0, 0, query.type, 0, 1]
            return query.hasOptions ? message + options : message
        }
    }

    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        guard let question = try? DNSRequest(input) else { return Behaviour(isAccepted: false) }
        let response = DNSZone().resolve(question, Self.directory)
            .message(to: question, maxBytes: question.maxResponseBytes)
        try Self.check(response, to: input, question)
        trace.note("\(question.kind.map { "\($0)" } ?? "other") \(question.hasEDNS)")
        trace.note("code \(response[3] & 15) with \(question.labels.count) labels")
        return Behaviour(isAccepted: true, trace)
    }

    static func check(
        _ response: [UInt8], to query: [UInt8], _ question: DNSRequest
    ) throws(PropertyViolation) {
        try require(response.count <= question.maxResponseBytes, "the response fits")
        try require(
            response.starts(with: query.prefix(2))
                && response.dropFirst(headerBytes).starts(with: question.name),
            "the response repeats the ID and the name")
    }
}
