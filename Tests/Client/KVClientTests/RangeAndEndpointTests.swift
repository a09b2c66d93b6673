import Testing

@testable import KVClient

@Suite("Ranges and endpoints")
struct RangeAndEndpointTests {
    @Test("the end of a prefix range is the first key after all keys with the prefix")
    func prefixEnd() {
        #expect(KeyRange.prefix([0x61]).end == [0x62])
        #expect(KeyRange.prefix([0x61, 0xff]).end == [0x62])
        #expect(KeyRange.prefix([0xff, 0xff]).end == [0])
    }

    @Test("an empty prefix and an empty start key select every key")
    func everything() {
        #expect(KeyRange.prefix([]).start == [0] && KeyRange.prefix([]).end == [0])
        #expect(KeyRange.from([]).start == [0] && KeyRange.from([]).end == [0])
        #expect(KeyRange.key([1]).end.isEmpty)
    }

    @Test(
        "an endpoint can be a URL, a host and port, or a bare host",
        arguments: [
            ("http://10.0.0.1:22379", "10.0.0.1", 22_379), ("localhost:1", "localhost", 1),
            ("http://a.example/", "a.example", 2_379), ("[::1]:2379", "::1", 2_379),
        ])
    func endpoint(text: String, host: String, port: Int) throws {
        let endpoint = try Endpoint(text)
        #expect(endpoint.host == host && endpoint.port == port && endpoint.description == text)
    }

    @Test(
        "an invalid endpoint is rejected with the expected form",
        arguments: [
            "ftp://a:1", "a:0", "a:70000", "a:x", ":2379", "", "a/b:1", "[::1]x", "unix://s",
        ])
    func invalidEndpoint(text: String) {
        let error = #expect(throws: KVClientError.self) { try Endpoint(text) }
        #expect(error?.kind == .invalidEndpoint)
        #expect(error?.description.contains("http://HOST:PORT") == true)
    }

    @Test("a list of endpoints is comma-separated and cannot be empty")
    func list() throws {
        #expect(try Endpoint.list("a:1,b:2").map(\.port) == [1, 2])
        #expect(throws: KVClientError.self) { try Endpoint.list(",") }
    }
}
