import MartletTextDecoding
import Testing

@Suite("Percent decoding") struct PercentEncodingTests {
    @Test("escapes become bytes, once, whether or not they are UTF-8")
    func escapes() {
        #expect(PercentEncoding.decode("%fF%00%%2541".utf8) == [0xff, 0, 0x25, 0x25, 0x34, 0x31])
    }

    @Test("invalid escapes pass through", arguments: ["", "%", "%4", "%zz", "%+1", "%-0", "a+b"])
    func invalid(text: String) { #expect(PercentEncoding.decode(text.utf8) == Array(text.utf8)) }
}
