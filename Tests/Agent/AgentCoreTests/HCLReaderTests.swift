import Testing

@testable import MartletAgentCore

@Suite("The HCL parser") struct HCLReaderTests {
    @Test(
        "attributes, blocks, lists and heredocs are parsed",
        arguments: [
            ("", "{}"), ("# a\n// b\n/* c\n */", "{}"),
            ("a = 0644 b=true", #"{a:"0644",b:"true"}"#),
            ("a { b = \"x\\ty\" } // note\r\nc = {}", #"{a:{b:"x\#ty"},c:{}}"#),
            ("a { b = 1 }\nc = 2\na { b = 3 }\na {}", #"{a:[{b:"1"},{b:"3"},{}],c:"2"}"#),
            ("a = [\"x\", # one\n {b = 1},\n]", #"{a:["x",{b:"1"}]}"#),
            ("a \"b\" { c = 1, \"d e\" = 2 }", #"{a:{b:{c:"1",d e:"2"}}}"#),
            ("a = <<EOF\n  x \"y\"\n\n EOF\nb = 1", "{a:\"  x \"y\"\n\n \",b:\"1\"}"),
            ("a = <<-EOF\n    x\n  y\n  EOF\n", "{a:\"  x\ny\n\"}"),
            ("a = <<-EOF\n    x\n\n  EOF", "{a:\"    x\n\n\"}"), ("a = \"${B}\"", #"{a:"${B}"}"#),
        ])
    func values(hcl: String, expected: String) throws {
        #expect(try HCLReader.read(Array(hcl.utf8)).brief == expected)
    }

    @Test(
        "a syntax error reports its line and cause",
        arguments: [
            ("a = 1\nb = x", 2, "put strings in quotes"), ("a = 1\n\"b", 2, "unterminated string"),
            ("\na {\nb = 1\n", 2, "block that begins here"), ("a = 1\nb", 2, "= or {"),
            ("a = [1 2]", 1, "comma"), ("a = \"\\q\"", 1, "unknown escape sequence \\q"),
            ("a = 1\n}", 2, "unmatched }"),
            ("= 1", 1, "name"), ("\na = <<EOF\nb\n", 2, "end it with EOF"),
            ("a = <<\n", 1, "<<EOF"),
            ("\n/* a", 2, "comment"), (String(repeating: "a {", count: 100), 1, "too deep"),
            ("a" + String(repeating: "\"b\"", count: 100), 1, "too deep"),
            ("a = " + String(repeating: "[", count: 100), 1, "too deep"),
        ])
    func faults(hcl: String, line: Int, part: String) {
        let fault = #expect(throws: DefinitionError.self) { try HCLReader.read(Array(hcl.utf8)) }
        #expect(
            fault?.line == line && fault.map { "\($0)".contains(part) } == true,
            "\(hcl): \(String(describing: fault))")
    }

    @Test("a consul-template configuration is parsed")
    func templates() throws {
        let hcl = """
            consul {
              address = "127.0.0.1:8500"
              retry { enabled = true }
            }
            log_level = "warn"

            template {
              source      = "/etc/ct/nginx.ctmpl"
              destination = "/etc/nginx/upstream.conf"
              perms       = 0640
              exec {
                command = ["nginx", "-s", "reload"]
                timeout = "5s"
              }
              wait { min = "2s" }
            }
            template {
              contents    = "{{ key \\"a\\" }}"
              destination = "a.txt"
              wait { enabled = false, min = "2s" }
            }
            """
        let content = TemplateFile(Array(hcl.utf8), path: "/etc/ct/all.hcl").content
        try #require(content.errors.isEmpty && content.items.count == 2, "\(content.errors)")
        let nginx = content.items[0]
        #expect(nginx.source == .file("/etc/ct/nginx.ctmpl") && nginx.access.mode == 0o640)
        #expect(nginx.reload?.words == ["nginx", "-s", "reload"])
        #expect(nginx.reload?.timeout == .seconds(5) && nginx.quietTime == .seconds(2))
        #expect(nginx.longestWait == .seconds(8) && content.items[1].quietTime == .zero)
        #expect(content.items[1].source == .text("{{ key \"a\" }}"))
        #expect(content.items[1].destination == "/etc/ct/a.txt")
    }

    @Test("a Consul service definition is parsed")
    func services() throws {
        let hcl = """
            service {
              name = "web"
              port = 8080
              meta { zone = "a" }
              check = { http = "http://127.0.0.1:8080/", interval = "5s" }
            }
            """
        let content = ServiceFile(Array(hcl.utf8), name: "web.hcl", node: "n").content
        try #require(content.errors.isEmpty && content.items.count == 1, "\(content.errors)")
        #expect(content.items[0].name == "web" && content.items[0].port == 8080)
        #expect(content.items[0].metadata == ["zone": "a"] && content.items[0].checks.count == 1)
    }
}
