import MartletClientCommand

/// Rows with aligned columns and no borders.
struct AlignedLines {
    private var rows: [[String]] = []

    /// Appends a row. All rows must have the same number of cells.
    mutating func add(_ row: [String]) { rows.append(row.map(TerminalLines.escaped)) }

    var text: String {
        let widths = (rows.first ?? []).indices.map { column in
            rows.map { $0[column].count }.max() ?? 0
        }
        return rows.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                line += cell + String(repeating: " ", count: widths[column] - cell.count + 2)
            }
            while line.last == " " { line.removeLast() }
            return line + "\n"
        }.joined()
    }
}
