import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletLineDiff
import MartletTextDecoding

/// Formats responses in the selected output format. Commands write the result.
struct Printer {
    let format: OutputFormat
    let isHex: Bool
    /// Properties that JSON output adds to a command's result.
    var additions: [(String, JSON)] = []
    /// Whether a response that has the format of `Fields` uses it.
    var showsFields: Bool = false
    private(set) var disclosure: Disclosure = .keysOnly

    func disclosing(_ disclosure: Disclosure) -> Printer {
        var printer: Printer = self
        printer.disclosure = disclosure
        return printer
    }

    /// The raw bytes, or `\x66\x6f` with `--hex`.
    func bytes(_ data: Data) -> [UInt8] {
        isHex ? Array(cell(data).utf8) : data.withUnsafeBytes { Array($0) }
    }

    /// Rows under a header: aligned, or with borders in the table format.
    func columns(_ header: [String], _ rows: [[String]]) -> [UInt8] {
        let rows: [[String]] = rows.map { $0.map { cell(Data($0.utf8)) } }
        if format == .table {
            var table = Table(header)
            for row in rows { table.add(row) }
            return Array(table.text.utf8)
        }
        var lines = AlignedLines()
        for row in [header] + rows { lines.add(row) }
        return Array(lines.text.utf8)
    }

    /// One line: UTF-8 with control characters escaped, or else hexadecimal.
    func cell(_ data: Data) -> String {
        data.withUnsafeBytes(cell(buffer:))
    }

    func cell(buffer: UnsafeRawBufferPointer) -> String {
        showsAsText(buffer) ? TerminalText.escaped(buffer: buffer) : HexEscape.of(buffer)
    }

    func showsAsText(_ bytes: UnsafeRawBufferPointer) -> Bool {
        !isHex
            && (try? UTF8Span(validating: bytes.assumingMemoryBound(to: UInt8.self).span)) != nil
    }

    /// A cell of a table, which may have several lines.
    func block(_ data: Data) -> String {
        guard data.withUnsafeBytes(showsAsText) else { return cell(data) }
        let lines = TextLines(data.withUnsafeBytes { Array($0) })
        return (0..<lines.count).map { index in
            // Drop the CR of Windows line endings.
            let line: ArraySlice<UInt8> = lines[index]
            return line.dropLast(line.last == UInt8(ascii: "\r") ? 1 : 0)
                .withUnsafeBytes(cell(buffer:))
        }.joined(separator: "\n")
    }

    static func hexByte(_ byte: UInt8) -> String {
        (byte < 16 ? "0" : "") + String(byte, radix: 16)
    }
}

/// Accumulates output bytes, line by line.
struct TextBuilder {
    private(set) var bytes: [UInt8] = []

    /// Appends a line without escaping it: data, or output that must match etcdctl's.
    mutating func line(_ content: [UInt8]) {
        bytes += content
        bytes.append(UInt8(ascii: "\n"))
    }

    /// Appends an escaped line.
    mutating func line(_ text: String) {
        append(text)
        bytes.append(UInt8(ascii: "\n"))
    }

    /// Appends the escaped beginning of a line.
    mutating func append(_ text: String) { TerminalLines.append(text, to: &bytes) }

    mutating func raw(_ content: [UInt8]) {
        bytes += content
    }
}
