import MartletFileAccess

/// Reads text files under `/proc` and `/sys`.
enum KernelFile {
    private static let maxBytes: Int = 16 << 20

    /// Returns the file's content, or an empty string if it cannot be read.
    static func read(_ path: String) -> String {
        String(decoding: (try? FileBytes.read(path, maxBytes: maxBytes)) ?? [], as: UTF8.self)
    }
}
