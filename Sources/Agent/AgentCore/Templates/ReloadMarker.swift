import MartletFileAccess
import Glibc
import MartletJSONCoding

/// A file that exists from the first installed file until the reload succeeds. An agent that is
/// restarted in between still runs the command, and can still restore the previous files.
///
/// Each line has a path and its previous contents in Base64. Earlier releases leave it empty.
struct ReloadMarker {
    private static let maxBytes: Int = 1 << 30
    private static let newline = UInt8(ascii: "\n")

    private let path: String
    /// Nil if no reload is due.
    private(set) var previousContents: [String: [UInt8]]?

    init(path: String) {
        self.path = path
        guard let bytes = try? FileBytes.read(path, maxBytes: Self.maxBytes) else { return }
        previousContents = [:]
        // A power cut can truncate the last line.
        for line in bytes.split(separator: Self.newline, omittingEmptySubsequences: false)
            .dropLast()
        {
            let fields: [[UInt8]?] =
                line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
                .map { Base64.decode(Array($0)) }
            guard fields.count == 2, let name = fields[0] else { continue }
            previousContents?[String(decoding: name, as: UTF8.self)] = fields[1]
        }
    }

    /// Nil removes the file. A failure is ignored, because it matters only after a restart.
    mutating func save(_ contents: [String: [UInt8]]?) {
        guard contents != previousContents else { return }
        previousContents = contents
        guard let contents else {
            unlink(path)
            return
        }
        let lines: [String] = contents.map {
            "\(Base64.encode(Array($0.utf8))) \(Base64.encode($1))\n"
        }
        try? AtomicFile.write(
            Array(lines.joined().utf8), to: path, isPrivate: true, isSynced: false)
    }
}
