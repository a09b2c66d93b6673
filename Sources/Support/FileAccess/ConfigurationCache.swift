import JSONCoding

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
        try file.write(
            pairs.map { key, value in
                let text = String(validating: value, as: UTF8.self)
                return (key, Array((text.map(JSON.quoted) ?? Base64.encode(value)).utf8))
            })
    }

    /// The cached pairs; nil if the file does not exist. Malformed lines are skipped.
    package func read() -> [(key: String, value: [UInt8])]? {
        file.read()?.compactMap { key, payload in
            var reader = JSONReader(payload, maxDepth: 1)
            return ((try? reader.readString()) ?? Base64.decode(payload)).map { (key, $0) }
        }
    }
}
