import Foundation
import KVClient
import MartletConsulRecords
import NIOHTTP1
import Testing

@testable import MartletAgentCore

@Suite("Reads of Consul's trees") struct ConsulListingTests {
    private func pair(_ key: [UInt8], _ value: String = "") -> Etcd.KeyValue {
        var pair = Etcd.KeyValue()
        (pair.key, pair.value) = (Data(key), Data(value.utf8))
        return pair
    }

    /// Subtrees of these sizes under `t/`.
    private func tree(_ sizes: [Int], separator: String = "/") -> [[UInt8]] {
        sizes.enumerated().flatMap { position, size in
            (0..<size).map { "t/\(1_000 + position)\(separator)\(10_000 + $0)" }
        }.map { Array($0.utf8) }
    }

    /// Runs a scan over keys in ascending order, and returns the number of its requests.
    @discardableResult
    private func run(_ scan: inout KVScan, over keys: [[UInt8]]) -> Int {
        var requestCount: Int = 0
        var rest: ArraySlice<[UInt8]> = keys[...]
        while let request = scan.request {
            let start: [UInt8] = Array(request.key)
            #expect(
                request.rangeEnd == Data([0]) || start.lexicographicallyPrecedes(request.rangeEnd))
            rest = rest.drop { $0.lexicographicallyPrecedes(start) }
            var page = Etcd.RangeResponse()
            page.kvs = rest.prefix(Int(request.limit)).map { pair($0) }
            (page.count, page.more) = (Int64(rest.count), rest.count > page.kvs.count)
            scan.take(page)
            requestCount += 1
        }
        return requestCount
    }

    @Test(
        "a listing that skips subtrees has the names and the count of the whole tree",
        arguments: [
            [], [1], [128], [129, 1], [300, 300, 2, 1_500, 1], [1, 2, 1_200],
            Array(repeating: 3, count: 500),
        ],
        ["/", "::"])
    func skipping(sizes: [Int], separator: String) {
        let keys: [[UInt8]] = tree(sizes, separator: separator) + [Array("t/z:".utf8)]
        let listing = KVListing(prefix: Array("t/".utf8), separator: Array(separator.utf8))
        var scan = KVScan(.prefix("t/"), listing: listing)
        run(&scan, over: keys)
        let names: [String] = listing.names(of: scan.pairs.map(\.key)).map {
            String(decoding: $0, as: UTF8.self)
        }
        #expect(names == sizes.indices.map { "t/\(1_000 + $0)\(separator)" } + ["t/z:"])
        #expect(scan.count == keys.count)

        var whole = KVScan(.prefix("t/"))
        run(&whole, over: keys)
        #expect(whole.pairs.map { Array($0.key) } == keys)
    }

    @Test("a listing reads little of large subtrees, and small ones in few requests")
    func cost() {
        let listing = KVListing(prefix: Array("t/".utf8), separator: Array("/".utf8))
        var scan = KVScan(.prefix("t/"), listing: listing)
        // The last request finds that no subtree follows.
        #expect(run(&scan, over: tree([900, 900, 900])) == 4 && scan.pairs.count < 150)
        scan = KVScan(.prefix("t/"), listing: listing)
        #expect(run(&scan, over: tree([900] + Array(repeating: 5, count: 300))) == 5)
    }

    @Test("a listing reads the keys that have locks, and ends in a subtree without a successor")
    func boundaries() {
        let keys: [[UInt8]] = tree([200, 200, 200])
        var scan = KVScan(
            .prefix("t/"), listing: KVListing(prefix: Array("t/".utf8), separator: Array("/".utf8)))
        scan.keep([Data(keys[399])])
        run(&scan, over: keys)
        #expect(scan.pairs.contains(pair(keys[399])) && !scan.pairs.contains(pair(keys[199])))

        scan = KVScan(.from([0]), listing: KVListing(prefix: [], separator: [0xff]))
        #expect(run(&scan, over: (0..<200).map { [0xff, $0] }) == 1)
    }

    @Test("a key gets only its own flags and lock")
    func joining() {
        let entries: [KVEntry] = KVEntry.joining(
            ["a", "ab", "c", "e"].map { pair(Array($0.utf8)) },
            flags: [("0", "9"), ("ab", "1"), ("b", "9"), ("bb", "9"), ("e", "2")].map {
                pair(ConsulKeys.flags + $0.utf8, $1)
            },
            locks: ["a", "d"].map { pair(ConsulKeys.locks + $0.utf8, #"{"LockIndex":3}"#) })
        #expect(entries.map(\.flags) == [0, 1, 0, 2])
        #expect(entries.map(\.lock.index) == [3, 0, 0, 0])
    }

    @Test("only renewals and reads of the store that do not block run on the event loop")
    func briefRequests() {
        func isBrief(_ method: HTTPMethod, _ path: String) -> Bool {
            StoreRoutes.isBrief(
                HTTPRequestHead(version: .http1_1, method: method, uri: "/v1/" + path))
        }
        #expect(
            isBrief(.GET, "kv/index") && isBrief(.GET, "session/list")
                && isBrief(.PUT, "session/renew/1"))
        #expect(!isBrief(.GET, "kv/a?recurse&index=3") && !isBrief(.GET, "catalog/services"))
        #expect(!isBrief(.PUT, "txn") && !isBrief(.PUT, "agent/service/register"))
    }
}
