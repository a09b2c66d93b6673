import MartletByteCoding
import MartletJSONCoding

/// The cache file with the last known configuration, used if no endpoint is reachable at startup.
/// Only its owner can read it.
///
/// Each line holds a key as a JSON string and its value, as a JSON string or, if it is not UTF-8,
/// in base64.
package struct ConfigurationCache: Sendable {
    package let path: String

    package init(path: String) { self.path = path }

    private var file: LocalCacheFile { LocalCacheFile(path: path, isPrivate: true) }

    /// Replaces the file atomically.
    package func write(_ pairs: [(key: String, value: [UInt8])]) throws(FileError) {
        try file.write(pairs.map { ($0.key, Self.payload(of: $0.value)) })
    }

    /// The cached pairs; nil if the file does not exist. Malformed lines are skipped.
    package func read() -> [(key: String, value: [UInt8])]? {
        file.read()?.compactMap { key, payload in Self.value(in: payload).map { (key, $0) } }
    }

    package static func payload(of value: [UInt8]) -> [UInt8] {
        let text = String(validating: value, as: UTF8.self)
        return Array((text.map(JSON.quoted) ?? Base64.encode(value)).utf8)
    }

    package static func value(in payload: [UInt8]) -> [UInt8]? {
        var reader = JSONReader(payload, maxDepth: 1)
        return (try? reader.readString()) ?? Base64.decode(payload)
    }
}
