import MartletClientCommand

/// One line of a cell in a table, escaped and measured once.
struct PaddedText {
    let text: String
    let width: Int

    init(_ text: String) {
        self.text = TerminalLines.escaped(text)
        var copy: String = self.text
        // Counting characters is slow, and escaped ASCII has one for each byte.
        width = copy.withUTF8 { $0.allSatisfy { $0 < 0x80 } } ? copy.utf8.count : copy.count
    }

    func append(left: Int, right: Int, to out: inout [UInt8]) {
        var copy: String = text
        out += repeatElement(UInt8(ascii: " "), count: left)
        copy.withUTF8 { out += $0 }
        out += repeatElement(UInt8(ascii: " "), count: right)
    }
}
