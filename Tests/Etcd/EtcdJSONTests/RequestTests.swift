import EtcdWire
import MartletJSONCoding
import Testing

@testable import EtcdJSON

/// The JSON that clients may send, and the errors for invalid JSON.
@Suite("Parsing JSON requests")
struct RequestTests {
    private func read(_ name: MessageName, _ text: String) throws(JSONReader.ParseError)
        -> [[UInt8]]
    {
        try name.messages(inJSON: Array(text.utf8), maxCount: 3)
    }

    private func range(_ text: String) throws -> RangeRequest {
        try RangeRequest(decoding: try #require(try read(.rangeRequest, text).first)[...])
    }

    @Test("integers are accepted as numbers, as strings and in exponent notation")
    func numbers() throws {
        for text in ["1000", "\"1000\"", "1e3", "10.00E+2", "\"1e+3\"", "1000.0"] {
            #expect(try range("{\"limit\":\(text)}").limit == 1_000, "\(text)")
        }
        #expect(try range("{\"revision\":-9223372036854775808}").revision == .min)
        #expect(try range("{\"revision\":\"9223372036854775807\"}").revision == .max)
    }

    @Test("null, an empty list and empty input set no fields") func absence() throws {
        #expect(try read(.rangeRequest, "{\"key\":null,\"limit\":null}") == [[]])
        #expect(try read(.watchCreateRequest, "{\"filters\":[]}") == [[]])
        #expect(try read(.rangeRequest, " null ") == [[]])
        #expect(try read(.rangeRequest, " \n") == [])
    }

    @Test("both base64 alphabets are accepted, with and without padding") func base64() throws {
        for text in ["+/8=", "-_8=", "+/8", "-_8", "+/\\r\\n8="] {
            #expect(try Array(range("{\"key\":\"\(text)\"}").key) == [0xfb, 0xff], "\(text)")
        }
    }

    @Test("a request without fields ignores filler fields") func filler() throws {
        #expect(try read(.statusRequest, #"{"filler":1,"more":{"a":[null]}}"#) == [[]])
        #expect(throws: (any Error).self) { try read(.statusRequest, #"{"filler":}"#) }
    }

    @Test("unknown fields are ignored, and the first is reported") func unknownFields() throws {
        let text: String = #"{"perm":{"retry_auth":[{}],"key":"YQ=="},"other":1}"#
        let name: MessageName = .authRoleGrantPermissionRequest
        var unknown: String?
        let found = try name.messages(inJSON: Array(text.utf8), maxCount: 1, firstUnknown: &unknown)
        #expect(try found == read(name, #"{"perm":{"key":"YQ=="}}"#))
        #expect(unknown == "authpb.Permission.retry_auth")
    }

    @Test("consecutive messages are parsed separately") func several() throws {
        #expect(try read(.leaseKeepAliveRequest, "{\"ID\":1}{\"ID\":2}\n{}").count == 3)
    }

    @Test(
        "an error names its cause and position",
        arguments: [
            ("{\"key\":\"%%%\"}", "key: the value is not valid base64 (byte 7 of the JSON)"),
            ("{\"key\":\"YQ=\"}", "key: the value is not valid base64"),
            ("{\"key\":\"YQ==YQ==\"}", "key: the value is not valid base64"),
            ("{\"key\":1}", "key: expected a string, found a number"),
            ("{\"limit\":1.5}", "limit: expected an integer from -9223372036854775808 to"),
            ("{\"limit\":\"\"}", "limit: expected an integer"),
            ("{\"limit\":9223372036854775808}", "limit: expected an integer"),
            ("{\"limit\":1e999999999999}", "limit: expected an integer"),
            ("{\"limit\":01}", "limit: invalid number"),
            ("{\"sort_order\":\"UP\"}", "sort_order: expected one of NONE, ASCEND, DESCEND"),
            ("{\"serializable\":\"true\"}", "serializable: expected a boolean"),
            ("{\"range_end\":\"\",\"rangeEnd\":\"\"}", "rangeEnd: the field occurs twice"),
            ("{\"key\":\"YQ==\"", "expected a comma or } (byte 13 of the JSON)"),
            ("{\"key\"}", "expected a colon after the property name"),
            ("{\"key\":\"YQ==", "key: unterminated string (byte 7 of the JSON)"),
            ("{\"key\":\"\u{1}\"}", "key: a string contains a control character"),
            ("{\"key\":\"\\ud800\"}", "key: unpaired surrogate"),
            ("{\"key\":\"\\x41\"}", "key: unknown escape sequence \\x"),
            ("{\"key\":nul}", "key: null is truncated"),
            ("{\"key\":}", "key: expected a value, found }"),
            ("[]", "expected an object, found an array"),
            ("{} {} {} {}", "expected at most 3 messages (byte 9 of the JSON)"),
            ("key=a", "expected a value, found k (byte 0 of the JSON)"),
        ])
    func faults(text: String, description: String) {
        do throws(JSONReader.ParseError) {
            let messages = try read(.rangeRequest, text)
            Issue.record("\(text) was read as \(messages)")
        } catch {
            #expect(error.description.hasPrefix(description))
        }
    }

    @Test("an error in a nested message has its full path") func path() {
        let text = "{\"success\":[{},{\"requestTxn\":{\"compare\":[{\"version\":1,\"lease\":1}]}}]}"
        do throws(JSONReader.ParseError) {
            _ = try read(.txnRequest, text)
            Issue.record("the request was accepted")
        } catch {
            #expect(
                error.description.hasPrefix(
                    "success[1].requestTxn.compare[0].lease: "
                        + "the field cannot be combined with version"
                ))
        }
    }

    @Test("transactions have the same nesting limit as over gRPC") func depth() throws {
        func nested(_ levels: Int) -> String {
            String(repeating: "{\"success\":[{\"request_txn\":", count: levels) + "{}"
                + String(repeating: "}]}", count: levels)
        }
        let deepest = TxnRequest.maximumNestingDepth - 1
        let message = try #require(try read(.txnRequest, nested(deepest)).first)
        _ = try TxnRequest(decoding: message[...])
        var text: [UInt8] = []
        try MessageName.txnRequest.appendJSON(message[...], to: &text)
        #expect(text == Array(nested(deepest).utf8))
        #expect(throws: JSONReader.ParseError.self) { try read(.txnRequest, nested(deepest + 5)) }
        #expect(throws: JSONReader.ParseError.self) {
            try read(.txnRequest, String(repeating: "[", count: 1 << 20))
        }
    }
}
