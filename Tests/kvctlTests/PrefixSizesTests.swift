import Testing

@testable import kvctl

@Suite("Sizes of prefixes")
struct PrefixSizesTests {
    private func sizes(
        _ keys: some Sequence<(String, Int64)>, prefix: String = ""
    ) -> PrefixSizes {
        var sizes = PrefixSizes(prefix: Array(prefix.utf8))
        let sorted = keys.sorted { $0.0.utf8.lexicographicallyPrecedes($1.0.utf8) }
        for (key, count) in sorted { sizes.add(Array(key.utf8), byteCount: count) }
        return sizes
    }

    private func text(_ entry: PrefixSizes.Entry) -> String {
        "\(String(decoding: entry.name, as: UTF8.self)) \(entry.byteCount) \(entry.keyCount)"
    }

    @Test("the deepest large prefixes are listed, with the remainder")
    func largest() {
        var keys = (0..<100).map { ("/app/logs/\($0)", Int64(60)) }
        keys += (0..<1_000).map { ("/services/web/\($0)/state", Int64(2)) }
        keys += [("/app/image", 3_500), ("/app/x", 100), ("flat", 300), ("/", 100)]
        let (entries, rest) = sizes(keys).largest(10)
        #expect(
            entries.map(text) == [
                "/app/logs/ 6000 100", "/app/image 3500 1", "/services/web/ 2000 1000",
            ])
        #expect(text(rest) == " 500 3")
        // With a lower limit, the other prefixes join the remainder.
        let few = sizes(keys).largest(1)
        #expect(few.entries.map(text) == ["/app/logs/ 6000 100"])
        #expect(few.rest.byteCount == 6_000)
    }

    @Test("a directory and its subdirectory are both listed if each holds much data of its own")
    func nested() {
        var keys = (0..<100).map { ("a/b/\($0)", Int64(10)) }
        keys += (0..<100).map { ("a/\($0)", Int64(10)) }
        let (entries, rest) = sizes(keys, prefix: "a").largest(10)
        #expect(entries.map(text) == ["a/ 2000 200", "a/b/ 1000 100"])
        #expect(rest.byteCount == 0 && rest.keyCount == 0)
    }

    @Test("no prefix is listed for evenly spread keys or an empty store")
    func flat() {
        let even = sizes((0..<10_000).map { ("key\($0)", 5) }).largest(10)
        #expect(even.entries.isEmpty && even.rest.byteCount == 50_000)
        #expect(sizes([]).largest(10).rest.keyCount == 0)
    }

    @Test("memory stays bounded for any number of directories")
    func bounded() {
        var sizes = PrefixSizes(prefix: [])
        for number in 100_000..<200_000 {
            sizes.add(Array("\(number / 10)/\(number)/x".utf8), byteCount: 10)
        }
        #expect(sizes.rememberedCount <= 8_192)
        #expect(sizes.largest(10).rest.byteCount == 1_000_000)
    }
}
