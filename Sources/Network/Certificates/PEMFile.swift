import MartletByteCoding
import MartletTextDecoding
import SwiftASN1

/// The blocks of a PEM file (RFC 7468). Text outside the blocks is ignored, such as the
/// descriptions that `openssl` writes, as are byte-order marks and Windows line endings.
///
/// `PEMDocument` cannot do the splitting: it rejects lines that are not exactly 64 characters long.
package struct PEMFile: Sendable {
    package struct Block: Sendable {
        /// The block's type, such as `CERTIFICATE`.
        package var label: String
        package var bytes: [UInt8]

        package init(label: String, bytes: [UInt8]) {
            self.label = label
            self.bytes = bytes
        }

        /// The block in canonical PEM form, which every parser accepts.
        package var text: [UInt8] {
            Array((PEMDocument(type: label, derBytes: bytes).pemString + "\n").utf8)
        }
    }

    package private(set) var blocks: [Block] = []
    /// The labels of blocks that are truncated or contain invalid base64.
    package private(set) var damaged: [String] = []

    package init(_ bytes: [UInt8]) {
        var open: (label: String, letters: [UInt8], isEncrypted: Bool)?
        for line in bytes.split(whereSeparator: { $0 == 0x0a || $0 == 0x0d }) {
            let text = Self.trimmed(line)
            if let label = Self.label(of: text, "-----BEGIN ") {
                if let open { damaged.append(open.label) }
                open = (label, [], false)
            } else if let label = Self.label(of: text, "-----END "), let block = open {
                open = nil
                // Header lines mark a key with legacy encryption, which cannot be read here.
                if block.isEncrypted {
                    blocks.append(Block(label: "ENCRYPTED PRIVATE KEY", bytes: []))
                } else if label == block.label, let content = Base64.decode(block.letters) {
                    blocks.append(Block(label: label, bytes: content))
                } else {
                    damaged.append(block.label)
                }
            } else if text.contains(UInt8(ascii: ":")) {
                open?.isEncrypted = true
            } else if open?.isEncrypted == false {
                open?.letters += text
            }
        }
        if let open { damaged.append(open.label) }
    }

    private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var line: ArraySlice<UInt8> = line.withoutByteOrderMark
        while let last = line.last, last <= 0x20 { line.removeLast() }
        return line.drop { $0 <= 0x20 }
    }

    private static func label(of line: ArraySlice<UInt8>, _ start: String) -> String? {
        let end: String.UTF8View = "-----".utf8
        guard line.first == end.first, line.starts(with: start.utf8),
            line.count >= start.utf8.count + end.count,
            line.suffix(end.count).elementsEqual(end)
        else { return nil }
        let label = line.dropFirst(start.utf8.count).dropLast(end.count)
        return String(decoding: label, as: UTF8.self)
    }
}
