import Foundation
import Testing

@Suite("Transactions with large responses")
struct LargeTransactionTests {
    @Test(
        "large responses are streamed, and a transaction with one over 2 GiB commits and reports that"
    )
    func tooLarge() async throws {
        let harness = try await KvctlHarness()
        for number in 0..<20 {
            try await harness.client.put(
                "a/\(number)", bytes: Array(repeating: 7, count: 1_000_000))
        }
        let before = try harness.cluster.residentBytes(0)
        let client = try await GatewayClient.connect(port: harness.cluster.clientPorts[0])
        func transact(ranges: Int, from key: String) async throws -> GatewayClient.Object {
            let range =
                #",{"request_range":{"key":"\#(base64(key))","range_end":"\#(base64("b"))"}}"#
            let put = #"{"request_put":{"key":"\#(base64("mark"))"}}"#
            return try await client.call(
                "/v3/kv/txn", #"{"success":[\#(put + String(repeating: range, count: ranges))]}"#
            ).body
        }
        let failure = try await transact(ranges: 127, from: "a/")
        #expect("\(failure)".contains("was committed at revision 22"), "\(failure)")
        #expect(try await harness.client.version(of: "mark") == 1)
        #expect(try harness.cluster.residentBytes(0) < before + (100 << 20))

        let responses =
            try await transact(ranges: 2, from: "a/8")["responses"] as? [GatewayClient.Object]
        let counts = responses?.map {
            (($0["response_range"] as? GatewayClient.Object)?["kvs"] as? [Any])?.count
        }
        #expect(counts == [nil, 2, 2])
        await client.close()
    }
}
