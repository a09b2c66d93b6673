import MartletJSONCoding
import Testing

@testable import KVDiscovery

@Suite("Instance records") struct InstanceReaderTests {
    private func read(_ value: String, key: String = "/services/web/a") throws -> ServiceInstance {
        let place = try #require(InstanceKeys().place(of: key))
        return try InstanceReader.read(place, value: Array(value.utf8))
    }

    private func full() -> ServiceInstance {
        var instance = ServiceInstance(service: "web", id: "a", host: "2001:db8::1", port: 80)
        instance.tags = ["v1", "é \"quoted\""]
        instance.metadata = ["zone": "b", "a": "1"]
        instance.status = .warning
        instance.weight = 5
        instance.warningWeight = 2
        instance.node = "n1"
        instance.checks = [.init(name: "http", status: .warning, reason: "429\nslow down")]
        return instance
    }

    @Test("Martlet's own record round-trips")
    func ownObject() throws {
        let bytes = InstanceRecord.bytes(of: full())
        #expect(try read(String(decoding: bytes, as: UTF8.self)) == full())
    }

    @Test("a record has the fields that gRPC's resolver for etcd and SkyDNS readers need")
    func foreignReaders() throws {
        let text = String(decoding: InstanceRecord.bytes(of: full()), as: UTF8.self)
        #expect(text.contains(#""Op":0,"Addr":"[2001:db8::1]:80""#))
        #expect(text.contains(#""host":"2001:db8::1","port":80,"weight":5"#))
        #expect(text.contains(#""meta":{"a":"1","zone":"b"}"#))
    }

    @Test(
        "all common record formats are parsed",
        arguments: [
            (#"{"Op":0,"Addr":"10.0.0.1:80","Metadata":null}"#, "10.0.0.1:80"),
            (#"{"Op":0,"Addr":"[::1]:80","Metadata":{"a":1}}"#, "[::1]:80"),
            (#"{"host":"10.0.0.1","port":80,"priority":10,"ttl":60}"#, "10.0.0.1:80"),
            (#"{"host":"a.example.com","port":"80"}"#, "a.example.com:80"),
            (#"{"host":"10.0.0.1"}"#, "10.0.0.1"),
            (#"{"address":"10.0.0.1:80","unknown":[{"deep":{}}]}"#, "10.0.0.1:80"),
            ("10.0.0.1:80", "10.0.0.1:80"), ("10.0.0.1:80\n", "10.0.0.1:80"),
            ("http://10.0.0.1:80/", "10.0.0.1:80"), ("[::1]:80", "[::1]:80"),
        ])
    func forms(value: String, address: String) throws {
        #expect(try read(value).address == address)
    }

    @Test(
        "an address in the key is used if the value has none",
        arguments: ["", "up", "{}", "{\"a\":1}"])
    func keys(value: String) throws {
        #expect(try read(value, key: "/services/web/10.0.0.1:80").address == "10.0.0.1:80")
    }

    @Test(
        "an invalid value is rejected with the reason",
        arguments: [
            ("hello", "neither"), ("{}", "no host"), (#"{"host":"a","port":70000}"#, "port"),
            (#"{"host":"a""#, "comma"), (#"{"host":"a"} x"#, "after the object"),
            (#"{"host":"a","status":"great"}"#, "great"),
        ])
    func faults(value: String, part: String) throws {
        let fault = #expect(throws: InstanceReader.Fault.self) { try read(value) }
        #expect(fault?.reason.contains(part) == true)
    }

    @Test("an instance under the .critical prefix has the status critical")
    func critical() throws {
        let instance = try read("10.0.0.1:80", key: "/services/.critical/web/a")
        #expect(instance.service == "web" && instance.status == .critical)
    }

    @Test(
        "long runs of combining marks are interrupted, and the instance stays",
        arguments: [100, 101, 900])
    func boundsCombiningMarks(count: Int) throws {
        func instance(separator: String) -> ServiceInstance {
            let run: String = stride(from: count, to: 0, by: -100).map {
                String(repeating: "\u{301}", count: min($0, 100))
            }.joined(separator: separator)
            let text = "a\(run)b\(run)c"
            var instance = full()
            instance.tags = [text]
            instance.metadata = [text: text]
            instance.checks[0].reason = text
            return instance.applying(InstanceOverride(drainReason: text))
        }
        let bytes = InstanceRecord.bytes(of: instance(separator: ""))
        let escaped = Array(
            bytes.split(separator: "\u{301}".utf8, omittingEmptySubsequences: false).joined(
                separator: #"\u0301"#.utf8))
        for record in [bytes, escaped] {
            #expect(
                try read(String(decoding: record, as: UTF8.self)) == instance(separator: "\u{fffd}")
            )
        }
        let unknownName = "e" + String(repeating: #"\u0301"#, count: count)
        #expect(try read(#"{"host":"a","port":1,"\#(unknownName)":1}"#).host == "a")
    }
}
