import Foundation
import MartletProcessSupport
import Testing

@Suite("HTTP routes over HTTP/2", .needs(.curl, .h2load, .openssl))
struct GatewayHTTP2Tests {
    @Test(
        "the gateway handles large bodies, flow control, errors and cancelled watches over HTTP/2")
    func gateway() async throws {
        let ca = try TestCA()
        let member = try TLSTests.Member(ca)
        try await member.wait()
        let flags = [
            "-sN", "--http2", "--cacert", ca.certificate, "-w",
            " %{http_version} %{http_code}",
        ]
        func curl(_ path: String, _ more: String...) throws -> String {
            try run("curl", flags + more + [member.endpoint + path]).output
        }
        let value = String(repeating: "eHh4", count: 400_000)
        let body = ca.path("body")
        try ca.write(#"{"key":"YQ==","value":"\#(value)"}"#, "body")
        let put = try curl("/v3/kv/put", "-H", "expect: 100-continue", "-d", "@" + body)
        #expect(put.hasSuffix(" 2 200"))
        try ca.write(#"{"key":"YQ=="}"#, "body")
        let range = try curl("/v3/kv/range", "-d", "@" + body)
        let isComplete = range.split(separator: "\"").contains(value[...])
        #expect(isComplete)
        // Three streams at once, each with a window of 16 KiB.
        let load = try run(
            "h2load", ["-n3", "-m3", "-w14", "-d", body, member.endpoint + "/v3/kv/range"]
        ).output
        #expect(
            load.contains("3 succeeded") && load.contains("(\(3 * (range.utf8.count - 6))) data"),
            "\(load)")

        try ca.write(String(repeating: value, count: 4), "body")
        let tooLarge = try curl("/v3/kv/put", "-d", "@" + body)
        #expect(tooLarge.contains("body exceeds") && tooLarge.hasSuffix(" 2 413"))
        #expect(try curl("/nowhere").hasSuffix(" 2 404"))
        #expect(try curl("/v3/kv/put").hasSuffix(" 2 405"))
        #expect(try curl("/ui/", "--head").hasSuffix(" 2 200"))
        for (origin, status) in [(member.endpoint, 200), ("https://other.test", 403)] {
            let response = try curl(
                "/v3/maintenance/status", "-XPOST", "-H", "origin: \(origin)", "-H",
                "x-martlet-request: 1")
            #expect(response.hasSuffix(" 2 \(status)"))
        }

        let watch = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            ["curl", "-d", #"{"create_request":{"key":"Yg=="}}"#, member.endpoint + "/v3/watch"]
                + flags,
            in: ca.directory)
        try await eventually("the watch is created") { watch.output.contains("created") }
        #expect(try member.kvctl(["put", "b", "new"]).code == 0)
        try await eventually("the event arrives") { watch.output.contains("bmV3") }
        watch.send(SIGKILL)
        try await eventually("the watch ends with its client") {
            try curl("/metrics").contains(#"grpc_method="Watch",grpc_code="Canceled"} 1"#)
        }
    }
}
