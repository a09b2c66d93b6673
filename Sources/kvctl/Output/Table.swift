import MartletClientCommand

/// A table with borders, as etcdctl draws it. A cell may have several lines.
struct Table {
    private let header: [PaddedText]
    /// Indexed by line and column.
    private var lines: [[PaddedText]] = []

    init(_ header: [String]) {
        self.header = header.map(PaddedText.init)
    }

    mutating func add(_ row: [String]) {
        precondition(row.count == header.count, "a row needs one cell per column")
        let cells: [[String]] = row.map(TerminalLines.split)
        for number in 0..<(cells.lazy.map(\.count).max() ?? 0) {
            lines.append(cells.map { PaddedText(number < $0.count ? $0[number] : "") })
        }
    }

    var text: String {
        var widths = header.map(\.width)
        for line in lines {
            for column in line.indices { widths[column] = max(widths[column], line[column].width) }
        }
        let border: String =
            "+" + widths.map { String(repeating: "-", count: $0 + 2) + "+" }.joined() + "\n"
        var bytes: [UInt8] = Array(border.utf8)
        Self.append(header, widths, isCentred: true, to: &bytes)
        bytes += border.utf8
        for line in lines { Self.append(line, widths, isCentred: false, to: &bytes) }
        bytes += border.utf8
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func append(
        _ cells: [PaddedText], _ widths: [Int], isCentred: Bool, to out: inout [UInt8]
    ) {
        out.append(UInt8(ascii: "|"))
        for (cell, width) in zip(cells, widths) {
            let space = width - cell.width
            let left =
                if isCentred {
                    space / 2
                } else if space > 0, !cell.text.isEmpty, Double(cell.text) != nil {
                    space
                } else {
                    0
                }
            cell.append(left: left + 1, right: space - left + 1, to: &out)
            out.append(UInt8(ascii: "|"))
        }
        out.append(UInt8(ascii: "\n"))
    }
}
