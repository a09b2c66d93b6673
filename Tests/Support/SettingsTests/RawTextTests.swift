import MartletSettings
import Testing

@Suite("Lossless conversion between bytes and strings")
struct RawTextTests {
    @Test("valid UTF-8 decodes to the ordinary string")
    func plain() {
        let text = "a/ä 💡\u{10fffd}"
        #expect(String(rawBytes: "a/ä 💡".utf8) == "a/ä 💡")
        #expect(String(rawBytes: text.utf8).rawBytes == Array(text.utf8))
    }

    @Test("a long run of combining marks survives a round trip without being decoded")
    func marks() {
        let bytes = Array(("e" + String(repeating: "\u{301}", count: 101)).utf8)
        let text = String(rawBytes: bytes)
        #expect(text.rawBytes == bytes && !text.unicodeScalars.contains("\u{301}"))
    }

    @Test("arbitrary bytes survive a round trip")
    func anything() {
        var generator = SystemRandomNumberGenerator()
        // Lead and continuation bytes, including those of the scalars that represent raw bytes.
        let pieces: [[UInt8]] = [
            [0x61], [0xe9], [0xc3, 0xa9], [0xf4], [0x8f], [0xbc], [0xf4, 0x8f, 0xbf, 0xbf], [0xff],
            [0xed, 0xa0, 0x80], [0xc0, 0x80], [0x0a],
        ]
        for _ in 0..<5_000 {
            var bytes: [UInt8] = []
            for _ in 0..<Int.random(in: 0...6, using: &generator) {
                bytes += pieces.randomElement(using: &generator) ?? []
            }
            #expect(String(rawBytes: bytes).rawBytes == bytes)
        }
    }
}
