import MartletFileAccess

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

extension TLSFile {
    /// The maximum file size. A bundle of all public CAs takes a quarter of it.
    private static let maxByteCount = 1 << 20

    func read() throws(TLSFileError) -> [UInt8] {
        do throws(FileError) {
            return try FileBytes.read(path, maxBytes: Self.maxByteCount)
        } catch {
            guard error.isTooLarge else { throw unreadable(error.code) }
            throw TLSFileError(
                cause: "\(title) is larger than 1 MiB", remedy: "use a PEM certificate file")
        }
    }

    /// Throws unless the path is a regular file or missing. Reloading from a pipe or device could
    /// block a running server.
    func checkReloadable() throws(TLSFileError) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG else { return }
        throw TLSFileError(
            cause: "\(title) is not a regular file", remedy: "replace it with one")
    }

    private func unreadable(_ code: Int32) -> TLSFileError {
        let remedy =
            switch code {
            case ENOENT: "check the path"
            case EACCES: "make it readable for the user that runs this program"
            default: "use a PEM file"
            }
        return TLSFileError(
            cause: "cannot read \(title): \(String(cString: strerror(code)))", remedy: remedy)
    }
}
