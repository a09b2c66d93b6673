import MartletJSONCoding

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A client's last known state, for starting while no server is reachable.
///
/// Each line holds a key as a JSON string, a space, and a payload without newlines.
package struct LocalCacheFile: Sendable {
    /// One line.
    package typealias Record = (key: String, payload: [UInt8])

    private static let maxBytes: Int = 4 << 30

    private let path: String
    private let isPrivate: Bool

    /// A cache at this path, which need not exist. A leading `~` is the home directory.
    /// Only its owner can read a private cache.
    package init(path: String, isPrivate: Bool) {
        self.path = path.hasPrefix("~") ? URL(filePath: path).path : path
        self.isPrivate = isPrivate
    }

    /// Replaces the cache durably: it is needed most after a power loss.
    package func write(_ records: [Record]) throws(FileError) {
        var lines: [UInt8] = []
        for (key, payload) in records {
            JSON.appendQuoted(key.utf8, to: &lines)
            lines.append(UInt8(ascii: " "))
            lines += payload
            lines.append(UInt8(ascii: "\n"))
        }
        try AtomicFile.write(lines, to: path, isPrivate: isPrivate, isSynced: true)
    }

    /// The records, without malformed lines; nil if the file cannot be read.
    package func read() -> [Record]? {
        // Reading a pipe would block.
        if case .stream = try? FileDestination(path) { return nil }
        guard let bytes = try? FileBytes.read(path, maxBytes: Self.maxBytes) else { return nil }
        return bytes.split(separator: UInt8(ascii: "\n")).compactMap { line -> Record? in
            var reader = JSONReader(Array(line), maxDepth: 1)
            guard let key = try? reader.readString(), reader.offset < line.count else { return nil }
            let payload = line.dropFirst(reader.offset).drop { $0 == UInt8(ascii: " ") }
            return (String(decoding: key, as: UTF8.self), Array(payload))
        }
    }
}
