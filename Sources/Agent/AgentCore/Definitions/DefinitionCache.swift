import MartletByteCoding
import MartletFileAccess
import MartletTextDecoding

/// The last valid definitions, for a restart during an outage or while a file is invalid.
///
/// Definitions can contain credentials, so only the owner can read the file.
struct DefinitionCache: Sendable {
    private let file: LocalCacheFile

    init(path: String) { file = LocalCacheFile(path: path, isPrivate: true) }

    /// The contents by key or file name.
    func read() -> [ExactText: [UInt8]] {
        (file.read() ?? []).reduce(into: [:]) {
            $0[String(untrusted: $1.key.utf8).exact] = Base64.decode($1.payload)
        }
    }

    func write(_ contents: [ExactText: [UInt8]]) throws(FileError) {
        try file.write(
            contents.sorted { $0.key < $1.key }.map {
                (key: $0.key.text, payload: Array(Base64.encode($0.value).utf8))
            })
    }
}
