import Glibc

/// Operations on file paths.
enum PathName {
    /// Removes repeated and trailing slashes and `.` segments. `..` stays, because of symlinks.
    static func clean(_ path: String) -> String {
        let segments = path.split(separator: "/").filter { $0 != "." }.joined(separator: "/")
        if path.hasPrefix("/") { return "/" + segments }
        return segments.isEmpty ? "." : segments
    }

    /// The directory of a file with a trailing slash; empty for a bare name.
    static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
    }

    /// The absolute path without symlinks; nil if the file does not exist.
    static func real(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }
}
