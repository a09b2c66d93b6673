import Testing

@testable import MartletTemplateFunctions

@Suite("File, time and network functions in templates")
struct SystemTests {
    @Test("files from writeToFile are returned to the caller")
    func files() throws {
        let text = """
            {{"x" | writeToFile "/a" "" "" "0644"}}{{"y" | writeToFile "/b" "u" "g" "600" "append,newline"}}.
            """
        let template = try ConfigurationTemplate(
            Array(text.utf8), name: "t", dialect: .consulTemplate)
        guard case .complete(let output, let files) = try template.render(with: SampleData()) else {
            Issue.record("the template is waiting")
            return
        }
        #expect(output == Array(".".utf8))
        #expect(
            files == [
                WrittenFile(
                    path: "/a", user: "", group: "", mode: 0o644, contents: Array("x".utf8),
                    appends: false),
                WrittenFile(
                    path: "/b", user: "u", group: "g", mode: 0o600, contents: Array("y\n".utf8),
                    appends: true),
            ])
        #expect(
            rendered("{{writeToFile \"/a\" \"\" \"\" \"rw\" \"x\"}}").contains("as in chmod: 0644"))
    }

    @Test("times are formatted in UTC and in the local zone")
    func times() {
        var data = SampleData()
        data.now = ZonedTime(seconds: 1_709_247_599, offsetSeconds: -3_600, zone: "XYZ")
        func text(_ call: String) -> String { rendered("{{\(call)}}", .confd, with: data) }
        #expect(rendered("{{timestamp}}", with: data) == "2024-02-29T22:59:59Z")
        #expect(rendered("{{timestamp \"unix\"}}", with: data) == "1709247599")
        #expect(text("datetime") == "2024-02-29 21:59:59 -0100 XYZ")
        #expect(text("datetime.Format \"Mon 2 Jan 06, 3PM\"") == "Thu 29 Feb 24, 9PM")
        #expect(text("datetime.Month") == "February")
        #expect(text("printf \"%d\" datetime.Month") == "2")
        #expect(text("eq datetime.Month 2") == "true")
        #expect(text("datetime.YearDay") == "60")
        #expect(text("datetime.UTC.Hour") == "22")
        #expect(text("(datetime.AddDate 1 0 0).Format \"2006-01-02\"") == "2025-03-01")
        #expect(text("(datetime.AddDate 0 -14 1).Format \"2006-01-02\"") == "2022-12-30")
        #expect(text("(datetime.AddDate -2000 0 0).Format \"2006-01-02\"") == "0024-02-29")
    }

    @Test("sockaddr filters, sorts and formats the interface addresses")
    func addresses() {
        let cases = [
            "GetPrivateIP": "10.1.2.3", "GetPublicIP": "93.184.216.34",
            "GetPrivateIPs": "10.1.2.3 192.168.7.5", "GetInterfaceIP \\\"eth1\\\"": "192.168.7.5",
            "GetInterfaceIPs \\\"lo\\\"": "127.0.0.1 ::1",
            "GetAllInterfaces | exclude \\\"flags\\\" \\\"loopback\\\" | sort \\\"-size,address\\\" | "
                + "join \\\"address\\\" \\\",\\\"": "93.184.216.34,192.168.7.5,10.1.2.3",
            "GetAllInterfaces | include \\\"network\\\" \\\"10.0.0.0/8\\\" | attr \\\"string\\\"":
                "10.1.2.3/16",
            "GetAllInterfaces | include \\\"rfc\\\" \\\"1918\\\" | limit 1 | attr \\\"name\\\"":
                "eth1",
            "GetAllInterfaces | include \\\"type\\\" \\\"ipv6\\\" | attr \\\"address\\\"": "::1",
            "GetAllInterfaces | unique \\\"name\\\" | join \\\"name\\\" \\\" \\\"": "lo eth1 eth0",
        ]
        for (call, result) in cases {
            #expect(rendered("{{sockaddr \"\(call)\"}}") == result, "\(call)")
        }
        #expect(
            rendered("{{sockaddr \"GetNothing\"}}").contains("function \"GetNothing\" not defined"))
    }

    @Test("the lookup functions return the data source's sorted DNS records")
    func names() {
        #expect(rendered("{{lookupIPV4 \"two.example.com\"}}", .confd) == "[192.0.2.1 192.0.2.2]")
        #expect(rendered("{{lookupIPV6 \"two.example.com\"}}", .confd) == "[2001:db8::1]")
        #expect(
            rendered(
                "{{range lookupSRV \"http\" \"tcp\" \"example.com\"}}{{.Target}}:{{.Port}} {{end}}",
                .confd)
                == "a.example.com.:80 b.example.com.:80 ")
    }
}
