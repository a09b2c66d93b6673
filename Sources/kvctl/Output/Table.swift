import MartletClientCommand

/// A table with borders, as etcdctl draws it. A cell may have several lines.
struct Table {
    private let header: [String]
    /// Indexed by row, column and line.
    private var rows: [[[String]]] = []

    init(_ header: [String]) {
        self.header = header.map(TerminalLines.escaped)
    }

    mutating func add(_ row: [String]) {
        precondition(row.count == header.count, "a row needs one cell per column")
        rows.append(
            row.map {
                TerminalLines.split($0).map(TerminalLines.escaped)
            })
    }

    var text: String {
        var widths = header.map(\.count)
        for row in rows {
            for (column, lines) in row.enumerated() {
                widths[column] = max(widths[column], lines.map(\.count).max() ?? 0)
            }
        }
        let border = "+" + widths.map { String(repeating: "-", count: $0 + 2) + "+" }.joined()
        var lines = [border, Self.line(header, widths, isCentred: true), border]
        for row in rows {
            for number in 0..<(row.map(\.count).max() ?? 0) {
                let cells = row.map { number < $0.count ? $0[number] : "" }
                lines.append(Self.line(cells, widths, isCentred: false))
            }
        }
        lines.append(border)
        return lines.joined(separator: "\n") + "\n"
    }

    private static func line(_ cells: [String], _ widths: [Int], isCentred: Bool) -> String {
        var line = "|"
        for (cell, width) in zip(cells, widths) {
            let space = width - cell.count
            let left =
                if isCentred {
                    space / 2
                } else if Double(cell) != nil && !cell.isEmpty {
                    space
                } else {
                    0
                }
            line += " " + String(repeating: " ", count: left) + cell
            line += String(repeating: " ", count: space - left) + " |"
        }
        return line
    }
}
