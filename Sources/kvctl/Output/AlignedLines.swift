/// Rows with aligned columns and no borders.
struct AlignedLines {
    private var rows: [[PaddedText]] = []

    /// Appends a row. All rows must have the same number of cells.
    mutating func add(_ row: [String]) { rows.append(row.map(PaddedText.init)) }

    var text: String {
        let widths = (rows.first ?? []).indices.map { column in
            rows.lazy.map { $0[column].width }.max() ?? 0
        }
        var bytes: [UInt8] = []
        for row in rows {
            for (cell, width) in zip(row, widths) {
                cell.append(left: 0, right: width - cell.width + 2, to: &bytes)
            }
            while bytes.last == UInt8(ascii: " ") { bytes.removeLast() }
            bytes.append(UInt8(ascii: "\n"))
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
