/// The comments and trailing commas that .NET allows in `appsettings.json`.
enum JSONComments {
    /// Replaces them with spaces, so that errors keep their positions.
    static func blanked(_ text: [UInt8]) -> [UInt8] {
        var result: [UInt8] = text
        var comma: Int?
        var index: Int = 0
        while index < text.count {
            let rest: ArraySlice<UInt8> = text[index...]
            if let end = endOfComment(rest) {
                for blank in index..<end where text[blank] != 0x0a { result[blank] = 0x20 }
                index = end
                continue
            }
            let byte: UInt8 = text[index]
            if let comma, "]}".utf8.contains(byte) { result[comma] = 0x20 }
            if byte > 0x20 { comma = byte == UInt8(ascii: ",") ? index : nil }
            index = byte == UInt8(ascii: "\"") ? endOfString(rest) : index + 1
        }
        return result
    }

    /// Nil if no comment begins here.
    private static func endOfComment(_ text: ArraySlice<UInt8>) -> Int? {
        if text.starts(with: "//".utf8) { return text.firstIndex(of: 0x0a) ?? text.endIndex }
        guard text.starts(with: "/*".utf8) else { return nil }
        let slash: Int? = text.indices.dropFirst(3).first {
            text[$0] == UInt8(ascii: "/") && text[$0 - 1] == UInt8(ascii: "*")
        }
        return slash.map { $0 + 1 } ?? text.endIndex
    }

    private static func endOfString(_ text: ArraySlice<UInt8>) -> Int {
        var index: Int = text.startIndex + 1
        while index < text.endIndex, text[index] != UInt8(ascii: "\"") {
            index += text[index] == UInt8(ascii: "\\") ? 2 : 1
        }
        return index + 1
    }
}
