import MartletLineDiff
import Testing

@testable import MartletAgentCore

@Suite("Template definition files") struct TemplateFileTests {
    private func read(_ text: String, _ path: String = "/etc/x/a.yaml") -> ParsedFile<
        TemplateDefinition
    > {
        TemplateFile(Array(text.utf8), path: path).content
    }

    @Test("a confd resource is parsed with its template path, owner and commands")
    func confd() throws {
        let content = read(
            """
            [template]
            src = "nginx.conf.tmpl"
            dest = "/etc/nginx/nginx.conf"
            uid = 0
            mode = "0640"
            prefix = "/app"
            keys = ["/web"]
            check_cmd = "nginx -t -c {{.src}}"
            reload_cmd = "nginx -s reload"
            """, "/etc/confd/conf.d/nginx.toml")
        #expect(content.errors.isEmpty, "\(content.errors)")
        let template = try #require(content.items.first)
        #expect(template.source == .file("/etc/confd/templates/nginx.conf.tmpl"))
        #expect(template.destination == "/etc/nginx/nginx.conf" && template.dialect == .confd)
        #expect(template.access == .init(mode: 0o640, user: "0", group: nil))
        #expect(template.check?.words == ["/bin/sh", "-c", "nginx -t -c {{.src}}"])
        #expect(template.reload?.words.last == "nginx -s reload" && template.prefix == "/app")
    }

    @Test("consul-template settings are parsed, with paths relative to the file")
    func consulTemplate() throws {
        let content = read(
            """
            {"template": [{
              "source": "a.ctmpl", "destination": "out/a", "create_dest_dirs": true, "perms": 600,
              "exec": {"command": ["nginx", "-s", "reload"], "timeout": "5s"},
              "wait": {"min": "2s", "max": "10s"}, "left_delimiter": "<<", "backup": true
            }, {"contents": "x", "destination": "/b", "wait": "1s"}]}
            """)
        #expect(content.errors.isEmpty, "\(content.errors)")
        let first = try #require(content.items.first)
        #expect(first.source == .file("/etc/x/a.ctmpl") && first.destination == "/etc/x/out/a")
        #expect(first.reload == .init(words: ["nginx", "-s", "reload"], timeout: .seconds(5)))
        #expect(first.quietTime == .seconds(2) && first.longestWait == .seconds(10))
        #expect(first.access.mode == 0o600 && first.left == "<<" && first.keepsBackup)
        #expect(
            content.items[1].source == .text("x") && content.items[1].longestWait == .seconds(4))
    }

    @Test(
        "confd's placeholders can be spaced and trimmed, and other actions stay",
        arguments: [
            ("t {{ .src }} {{.dest}}", "t {{.src}} /out"),
            ("t -c= {{- .src -}} ;", "t -c={{.src}};"),
            ("docker ps --format '{{.ID}}'", "docker ps --format '{{.ID}}'"),
        ])
    func placeholders(command: String, expected: String) {
        let resource = "[template]\nsrc = 'a'\ndest = '/out'\ncheck_cmd = \"\(command)\""
        #expect(read(resource, "a.toml").items.first?.check?.words.last == expected)
    }

    @Test(
        "a path is one word, with or without the command's own quotes",
        arguments: [
            ("{{.src}}", "/it's $a; b"), ("'{{.src}}'", "/a b"), (#""{{.src}}""#, "/a b"),
            (#""$(printf %s "{{.src}}")""#, "/a b"), (#""$(printf %s {{.src}})""#, "/a b"),
        ])
    func quoting(argument: String, path: String) async {
        let action = TemplateDefinition.Action(
            words: ["/bin/sh", "-c", "printf '<%s>' " + argument], timeout: nil)
        let words = action.inserting(path: path, for: "{{.src}}").words
        #expect(await Command.run(words, timeout: nil).output == "<\(path)>")
    }

    @Test("a published consul-template configuration loads, with a warning for Vault")
    func consulTemplateSettings() async throws {
        let content = read(
            """
            consul = "localhost:8500"
            token = ""
            retry = "10s"
            vault { renew_token = false }
            wait = "1s:2s"
            template {
              source = ""
              contents = "${lookup("a")}"
              destination = "/a"
              perms = 0
              user = ""
              function_blacklist = []
              sandbox_path = ""
              exec {
                command = "echo ${HOME-none} $A"
                timeout = "0s"
                kill_signal = "SIGINT"
                env { denylist = ["HOM*"] custom = ["A=b=c"] }
              }
            }
            template = { contents = "" destination = "/b" command = "x" command_timeout = 0 }
            """, "/etc/a.hcl")
        try #require(content.errors.isEmpty && content.items.count == 2, "\(content.errors)")
        #expect(content.warnings.map(\.line) == [4] && content.items[0].access == .init())
        #expect(content.items[0].source == .text(#"${lookup("a")}"#))
        #expect(
            content.items.allSatisfy { $0.reload?.timeout == nil && $0.longestWait == .seconds(2) })
        let reload = try #require(content.items[0].reload)
        let outcome = await Command.run(reload.words, timeout: nil, environment: reload.environment)
        #expect(outcome.output == "none b=c")
    }

    @Test(
        "an invalid definition is reported with its cause",
        arguments: [
            ("exec: {command: app}", "top-level exec"),
            ("tempalte: {}", "closest match is template"),
            ("{}", "no template"), ("template: {destination: a}", "source"),
            ("template: {source: a}", "destination"),
            ("template: {source: a, contents: b, destination: c}", "remove one"),
            ("template: {source: a, destination: b, mode: rw}", "0644"),
            ("template: {source: a, destination: b, dialect: jinja}", "confd"),
            ("template: {source: a, destination: b, comand: c}", "closest match is command"),
        ])
    func faults(text: String, part: String) throws {
        let content = read(text)
        let fault = try #require(content.errors.first)
        #expect(content.items.isEmpty && "\(fault)".contains(part), "\(fault)")
        let broken = read("[template\nsrc = 1", "/etc/confd/conf.d/a.toml")
        #expect(broken.errors.first?.line == 1, "\(broken.errors)")
    }

    @Test("a diff shows removed and added lines with context")
    func difference() {
        let old = Array((1...20).map { "\($0)\n" }.joined().utf8)
        let new = Array((1...20).map { $0 == 10 ? "ten\n" : "\($0)\n" }.joined().utf8)
        #expect(LineDifference.text(from: old, to: old) == nil)
        #expect(
            LineDifference.text(from: old, to: new)
                == "...\n 7\n 8\n 9\n-10\n+ten\n 11\n 12\n 13\n")
        #expect(LineDifference.text(from: [], to: Array("a\n".utf8)) == "+a\n")
    }
}
